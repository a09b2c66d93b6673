import Crypto
import EtcdWire
import FoundationEssentials
import KVClient

/// Records that the undo of a change has begun and has not reported its result.
///
/// A second undo reverts a finished one, but completes an interrupted one. The history cannot tell
/// them apart, because the interruption may come after the last write. The marker is a lease
/// without keys, which needs no permission for a reserved key and creates no revision.
struct UndoMarker {
    /// The default retention of the change history.
    private static let ttlSeconds: Int64 = 90 * 86_400

    private let client: KVClient
    let lease: Int64

    /// Marks the change, for every command that sees any of its keys.
    ///
    /// - Parameter note: that of any batch of the change that is reverted.
    init(for note: Etcd.ChangeNote, _ client: KVClient) {
        self.init(
            Array(["undo", note.user, note.address, note.reason].joined(separator: "\n").utf8),
            client)
    }

    /// Marks the keys that the first undo saw, through its prefix and its user's permissions.
    init(keysOf change: ManualChange, _ client: KVClient) {
        let keys: [UInt8] = change.changes.flatMap { $0.kv.key + [0] }
        self.init(Array("undo of \(change.revisions)\n".utf8) + keys, client)
    }

    /// Marks that an undo of other keys of the same change has begun.
    init(joining change: UndoMarker) {
        self.init(Array("undo with \(change.lease)".utf8), change.client)
    }

    /// Tells a repeated command to search the whole history.
    init(prefix: some Sequence<UInt8>, _ client: KVClient) {
        self.init(Array("undo under\n".utf8) + prefix, client)
    }

    private init(_ name: [UInt8], _ client: KVClient) {
        self.client = client
        lease = SHA256.hash(data: name).prefix(7).reduce(Int64(1)) {
            $0 << 8 | Int64($1)
        }
    }

    /// Returns false if the server grants no lease. A full store does that, and may need the undo.
    func set() async throws(KVClientError) -> Bool {
        do throws(KVClientError) {
            _ = try await client.leaseGrant(ttlSeconds: Self.ttlSeconds, id: lease)
            return true
        } catch {
            guard error.isRequestRejected || error.cause == EtcdError.noSpace.message else {
                throw error
            }
            return try await isSet()
        }
    }

    /// If this fails, the next undo finds nothing left to do, and tries again.
    func clear() async { _ = try? await client.leaseRevoke(lease) }

    func isSet() async throws(KVClientError) -> Bool {
        try await client.leaseTimeToLive(lease).ttl >= 0
    }
}
