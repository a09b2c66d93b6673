import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// The keys that the cluster will revert unless their change is confirmed.
///
/// A write of such a key cancels its revert. A command that finds the key as it wants it, and
/// therefore skips it, would report a result that does not last.
struct UnconfirmedChanges: Sendable {
    struct Change: Sendable {
        let lease: Int64
        /// Whether the key is absent now. Deleting it again cannot cancel the revert.
        let isDeletion: Bool
    }

    private(set) var byKey: [Data: Change] = [:]

    /// Empty on a server without confirmed commits. The server omits the keys that the user may not
    /// read.
    init(in ranges: [KeyRange], _ client: KVClient) async throws(KVClientError) {
        func isCovered(_ key: Data) -> Bool { ranges.contains { $0.contains([UInt8](key)) } }
        let wills: [Etcd.PendingWill]
        do throws(KVClientError) {
            wills = try await client.lastWills().pending
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
            return
        }
        // The list names only the first keys of each change.
        for will in wills
        where will.keyCount > will.keys.count || will.keys.contains(where: isCovered) {
            for effect in try await client.lastWill(of: will.lease)?.effects ?? []
            where !effect.conditional && isCovered(effect.key) {
                byKey[effect.key] = Change(lease: will.lease, isDeletion: effect.kind == .create)
            }
        }
    }

    /// Fails if the command depends on one of these changes. Call it before the first write.
    func checkNone(_ globals: GlobalOptions, where matters: (Data, Change) -> Bool)
        throws(CommandFailure)
    {
        let first = byKey.filter(matters).min { $0.key.precedes($1.key) }
        guard let (key, change) = first else { return }
        let commands: [String] = ["", " --revert"].map {
            globals.connection.suggestion("kvctl confirm \(LeaseText.hex(change.lease))\($0)")
        }
        throw CommandFailure(
            "\(String(rawBytes: key).shellQuoted) has an unconfirmed "
                + "\(change.isDeletion ? "deletion" : "change"), so nothing was written; first run "
                + "\(commands[0]), or \(commands[1])")
    }
}
