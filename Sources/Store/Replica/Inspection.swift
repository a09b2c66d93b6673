import KVCore
import MartletDurableLog
import MartletRaftCore

/// Accessors for the simulator and tests. Only `corruptState` changes a replica, and all but
/// `stateBytes` are cheap enough to call after each event.
extension Replica {
    /// The current term.
    package var term: Term { node.core.term }
    /// The candidate that this member voted for in the current term.
    package var vote: MemberID? { node.core.vote }
    /// The current Raft role.
    package var role: Raft.Role { node.core.role }
    /// Whether this member is the leader.
    package var isLeader: Bool { node.core.isLeader }
    /// The leader of the current term, if known.
    package var leader: MemberID? { node.core.leader }
    /// The last index that this member considers durable.
    package var durableIndex: LogIndex { node.core.durableIndex }
    /// Each peer's match index, if this member is the leader.
    package var peerMatches: [(member: MemberID, match: LogIndex)] { node.core.peerMatches }
    /// The highest index known to be committed.
    package var commitIndex: LogIndex { node.core.commitIndex }
    /// The index of the last applied entry.
    package var appliedIndex: LogIndex { node.store.appliedIndex }
    /// The index of the last log entry.
    package var lastIndex: LogIndex { node.core.lastIndex }
    /// The last index that the newest snapshot covers.
    package var snapshotIndex: LogIndex { node.core.snapshot.position.index }
    /// The position of an entry, nil outside the log.
    package func position(at index: LogIndex) -> LogPosition? { node.core.position(at: index) }
    /// The current configuration.
    package var configuration: Configuration { node.core.configuration }
    /// The index of the current configuration's entry.
    package var configurationIndex: LogIndex { node.core.configurationIndex }
    /// The change of the voters that this leader is holding and may propose at any time.
    package var heldChange: MembershipChange? { membership.heldChange }
    /// Returns the number of configurations in the log after an index.
    package func configurationCount(after index: LogIndex) -> Int {
        node.core.configurationCount(after: index)
    }
    /// The rolling hash of all applied changes.
    package var stateHash: UInt64 { node.store.stateHash }
    /// The store's revision.
    package var revision: Int64 { node.store.revision }
    /// The bytes that the store counts towards the quota.
    package var logicalBytes: UInt64 { node.store.logicalBytes }
    /// The IDs of removed members, which are never reused.
    package var removedMemberIDs: [MemberID] { node.store.removedMemberIDs }
    /// Whether the store has this member's name and client URLs.
    package var hasAnnouncedItself: Bool {
        node.store.members.contains {
            $0.id == node.id && $0.name == announcer.attributes.name
                && $0.clientURLs == announcer.attributes.clientURLs
        }
    }
    /// Whether this member sends its clients elsewhere.
    package var isBehind: Bool { node.isBehind }
    /// Whether a large entry is being applied on a fork of the store.
    package var isApplyingInBackground: Bool { node.backgroundApply.isRunning }
    /// Whether something that is in progress keeps this member from applying the next entry.
    package var isApplyWaiting: Bool {
        node.backgroundApply.isRunning || isApplyDeferred || node.awaitsWatchers
            || corruption.awaitsResync || node.isStopping
    }
    /// Returns the payload of an entry, if it is in memory.
    package func entry(at index: LogIndex) -> [UInt8]? { node.tail[index] }
    /// Whether work is scheduled for lagging watches.
    package var isCatchingUpWatches: Bool { watches.isCatchingUp }
    /// The number of pending requests.
    package var pendingRequestCount: Int {
        writes.pending.count + reads.pending.count + leases.pendingCount
            + versionManager.gatedRequests.count + node.queue.count
    }

    /// Encodes the whole store as a snapshot. The bytes are equal on members with the same applied
    /// index.
    package mutating func stateBytes() -> [UInt8] {
        var encoder = SnapshotEncoder(node.store.takeView())
        var bytes: [UInt8] = []
        while let part = encoder.next(maxBytes: 1 << 20) { bytes += part }
        return bytes
    }
}

extension Replica {
    /// Corrupts the state hash, as a memory fault would.
    package mutating func corruptState() { node.store.corruptStateHash() }
    /// Whether a corruption alarm applies to this member.
    package var hasCorruptionAlarm: Bool { corruption.isAlarmed }
}

extension RecoveredReplica {
    /// The recovered term and vote.
    package var recordedVote: RecordedVote { log.vote }
    /// The recovered log's base, followed by the position of each entry.
    package var logPositions: [LogPosition] { Self.chainPositions(log, metadata) }
    /// The commit index recorded in the log.
    package var recordedCommitIndex: LogIndex { log.commitIndex }
    /// The configuration that the member will start with.
    package var configuration: Configuration {
        let newest = log.entries.reversed().lazy.compactMap { entry in
            (try? PeerCodec.configuration(in: entry.bytes)) ?? nil
        }.first
        return newest ?? membership.configuration
    }
}
