import KVCore
import MartletDurableLog
import MartletRaftCore

/// The reason why a stopped member's state cannot be recovered.
public enum WholeStateError: Error, Equatable, Sendable {
    /// The member joined a cluster and stopped before it received a snapshot.
    case none
    /// The log has an entry that this release cannot decode.
    case unreadable(index: UInt64, reason: String)
}

extension RecoveredReplica {
    /// Returns the state after applying the whole log, including entries not known to be committed,
    /// because the leader may have acknowledged them. Call this once, instead of creating a
    /// replica.
    public func wholeState() throws(WholeStateError) -> Store {
        let log = takeLog()
        let base = LogPosition(index: log.base.index, term: log.base.term, chain: log.base.chain)
        guard base != .joining else { throw .none }
        var store = takeStore()
        for entry in log.entries where entry.index > store.appliedIndex {
            do throws(EnvelopeError) {
                let envelope = try Envelope(decoding: entry.bytes)
                _ = store.apply(envelope, index: entry.index, term: entry.term)
            } catch {
                throw .unreadable(index: entry.index, reason: "\(error)")
            }
        }
        return store
    }

    /// Initializes the directory of a new cluster's first member from a restored state: a snapshot
    /// followed by an empty log. As always, the identity is written last, and no member starts on
    /// the snapshot without it.
    public static func initialize(
        _ disk: inout some Disk, identity: DirectoryIdentity, state: RestoredState,
        settings: DurableLogSettings = DurableLogSettings(),
        pieces: SnapshotChunkSizes = SnapshotChunkSizes()
    ) throws(LogError) {
        let base = LogBase(
            index: RestoredState.index, term: RestoredState.term,
            // This makes the hash chain differ from every other cluster's.
            chain: identity.clusterID, configuration: state.membership.encode())
        let job = SnapshotJob(
            base: base, clusterID: identity.clusterID, view: state.view, pieces: pieces,
            blockBytes: WorkLimits().snapshotBlockBytes)
        if case .failed(_, let error) = job.run(on: &disk) { throw error }
        try LogRecovery.initialize(&disk, identity: identity, base: base, settings: settings)
    }
}
