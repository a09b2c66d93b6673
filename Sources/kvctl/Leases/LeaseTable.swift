import FoundationEssentials
import KVClient

/// `kvctl lease list -w table`.
struct LeaseTable: Sendable {
    private static let concurrentRequests: Int = 128
    private static let maxKeys: Int = 3

    let client: KVClient
    let printer: Printer

    /// By ID, without the leases that end meanwhile.
    func text(of ids: [Int64]) async throws -> [UInt8] {
        let rows: [[String]] = try await withThrowingTaskGroup(of: [[String]].self) { group in
            for first in 0..<min(ids.count, Self.concurrentRequests) {
                group.addTask {
                    var rows: [[String]] = []
                    for index in stride(from: first, to: ids.count, by: Self.concurrentRequests) {
                        if let row = try await row(ids[index]) { rows.append(row) }
                    }
                    return rows
                }
            }
            return try await group.reduce(into: []) { $0 += $1 }
        }
        var table: Table = Table(["ID", "GRANTED", "REMAINING", "KEYS"])
        for row in rows.sorted(by: { $0[0] < $1[0] }) { table.add(row) }
        return Array(table.text.utf8)
    }

    private func row(_ id: Int64) async throws(KVClientError) -> [String]? {
        var lease: Etcd.LeaseTimeToLiveResponse
        var keys: [String]
        do throws(KVClientError) {
            lease = try await client.leaseTimeToLive(id, keys: true)
            keys = lease.keys.prefix(Self.maxKeys).map(printer.cell)
            if lease.keys.count > keys.count {
                keys.append("and \(lease.keys.count - keys.count) more")
            }
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            (lease, keys) = (
                try await client.leaseTimeToLive(id, keys: false), ["(permission denied)"]
            )
        }
        guard lease.grantedTtl != 0 else { return nil }
        return [
            LeaseText.hex(id), Printer.goText(.seconds(lease.grantedTtl)),
            Printer.goText(.seconds(max(lease.ttl, 0))), keys.joined(separator: "\n"),
        ]
    }
}
