import KVCore

/// Divides memory equally among the groups that hold some, and each group's part equally among its
/// connections that do. The shell and the replica each have a copy.
package struct MemoryShares: Sendable {
    /// The group of each connection that holds memory.
    private var groups: [UInt64: UInt64] = [:]
    /// The number of such connections in each group.
    private var counts: [UInt64: Int] = [:]

    /// Creates the shares of a member that holds nothing.
    package init() {}

    /// Records whether a client holds memory.
    package mutating func set(_ client: ClientID, holds: Bool) {
        if let group = groups.removeValue(forKey: client.connection), let count = counts[group] {
            counts[group] = count > 1 ? count - 1 : nil
        }
        guard holds else { return }
        groups[client.connection] = client.group
        counts[client.group, default: 0] += 1
    }

    /// Returns the part of `bytes` that a client has, or would have if it held memory too.
    package func share(of client: ClientID, in bytes: Int) -> Int {
        guard let count = counts[client.group] else { return bytes / (counts.count + 1) }
        return bytes / counts.count / (groups[client.connection] == nil ? count + 1 : count)
    }
}
