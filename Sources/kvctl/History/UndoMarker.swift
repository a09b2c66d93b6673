import Crypto
import EtcdWire
import FoundationEssentials
import KVClient

/// Records that the undo of a change has begun and has not reported its result.
///
/// A second undo reverts a finished one, but completes an interrupted one. The history cannot tell
/// them apart, because the interruption may come after the last write. The marker is a lease
/// without keys, which needs no permission for a reserved key and creates no revision. One marks
/// the change, and one the command's prefix, so that undoing a part does not end the whole.
struct UndoMarker {
    /// The default retention of the change history.
    private static let ttlSeconds: Int64 = 90 * 86_400
    /// How far back an undo looks for an unfinished one.
    private static let maxCommands: Int = 20
    private static let maxRevisions: Int = 2_000

    private let client: KVClient
    let lease: Int64

    /// - Parameter note: that of any batch of the change that is reverted.
    init(for note: Etcd.ChangeNote, _ client: KVClient) {
        self.init(
            Array(["undo", note.user, note.address, note.reason].joined(separator: "\n").utf8),
            client)
    }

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

    /// Whether the undo of a wider prefix is unfinished.
    static func isSet(above prefix: [UInt8], _ client: KVClient) async throws(KVClientError) -> Bool
    {
        for end in prefix.indices where end == 0 || prefix[end - 1] == KeyPathMapping.slash {
            if try await UndoMarker(prefix: prefix[..<end], client).isSet() { return true }
        }
        return false
    }

    /// The latest of the recent changes whose undo has not reported its result.
    static func markedChange(in ranges: [KeyRange], _ client: KVClient) async throws(KVClientError)
        -> ManualChange?
    {
        var log: ChangeLog = ChangeLog(client, ranges: ranges)
        var asked: Set<Int64> = []
        for _ in 0..<maxRevisions {
            guard asked.count < maxCommands, let note = try await log.nextRevision()?.first?.note
            else { break }
            if note.automatic { continue }
            let marker: UndoMarker = UndoMarker(for: note, client)
            guard asked.insert(marker.lease).inserted, try await marker.isSet() else { continue }
            log = ChangeLog(client, ranges: ranges)
            return try await ManualChange.latest(in: &log) { $0.note.hasSameSource(as: note) }
        }
        return nil
    }

    /// The change that `latest` was reverting, if `latest` is an interrupted undo.
    static func unfinishedChange(
        before latest: ManualChange, in ranges: [KeyRange], _ client: KVClient
    ) async throws(KVClientError) -> ManualChange? {
        let (sample, start): (Etcd.ChangeRecord, Int64) = (
            latest.changes[0], latest.revisions.lowerBound
        )
        var log: ChangeLog = ChangeLog(client, ranges: [.key([UInt8](sample.kv.key))])
        let origin: ManualChange? = try await ManualChange.latest(in: &log) {
            $0.kv.modRevision < start && sample.reverts($0)
        }
        guard let origin, try await UndoMarker(for: origin.note, client).isSet() else { return nil }
        log = ChangeLog(client, ranges: ranges)
        let whole: ManualChange? = try await ManualChange.latest(in: &log) {
            $0.kv.modRevision < start && $0.note.hasSameSource(as: origin.note)
        }
        return whole.flatMap { latest.reverts($0) ? $0 : nil }
    }
}
