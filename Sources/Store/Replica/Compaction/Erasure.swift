import EtcdWire
import KVCore

/// Decides when a member replaces all its files, so that none keeps a purged value.
///
/// The member condemns its log. That brings about a snapshot, which has no compacted values, and the
/// removal of the earlier segments and snapshots.
///
/// It does so at the first compaction that reaches a purge. A snapshot does not record that purge, so
/// a restart can forget it. The compaction that kvctl advises is therefore a physical one, which
/// always has this effect. A member that skips entries by installing a snapshot condemns its log too.
struct Erasure {
    /// The revision of the last purge that no compaction has reached.
    private var purgedRevision: Int64?

    static func isRequested(by envelope: Envelope) -> Bool {
        envelope.kind == .compact
            && (try? CompactionRequest(decoding: envelope.body))?.physical == true
    }

    /// Call it after a purge or a compaction, also one whose revision was compacted already.
    mutating func review(after envelope: Envelope, _ node: inout NodeState) {
        if envelope.kind == .purge { purgedRevision = node.store.revision }
        let hasReachedPurge: Bool = node.store.compactedRevision >= purgedRevision ?? .max
        if hasReachedPurge { purgedRevision = nil }
        if hasReachedPurge || Self.isRequested(by: envelope) { node.log.condemnEarlierRecords() }
    }
}
