import Crypto
import EtcdWire
import FoundationEssentials
import KVClient

/// Records that an undo has begun and has not reported its result.
///
/// A second undo reverts a finished one, but must not revert one whose last response was lost. The
/// change history cannot tell these apart. The marker is a lease without keys, which needs no
/// permission for a reserved key and creates no revision.
struct UndoMarker {
    /// The default retention of the change history.
    private static let ttlSeconds: Int64 = 90 * 86_400

    private let client: KVClient
    /// Also the ID of the undo in the change history.
    let lease: Int64

    init(id: Int64, _ client: KVClient) {
        self.client = client
        lease = id
    }

    /// The ID depends only on what is reverted, so a repeated command continues the same undo.
    init(of change: StoredChange, _ client: KVClient) {
        let keys: [UInt8] = change.records.flatMap { $0.kv.key + [0] }
        let digest = SHA256.hash(data: Array("undo of \(change.revisions)\n".utf8) + keys)
        self.init(id: digest.prefix(7).reduce(Int64(1)) { $0 << 8 | Int64($1) }, client)
    }

    /// Returns false if the server grants no lease. A full store does that, and may need the undo.
    func set() async throws(KVClientError) -> Bool {
        do throws(KVClientError) {
            _ = try await client.leaseGrant(ttlSeconds: Self.ttlSeconds, id: lease)
            return true
        } catch {
            guard error.isRequestRejected || error.matches(.noSpace) else {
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
