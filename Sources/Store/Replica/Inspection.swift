import DurableLog
import KVCore
import RaftCore

/// What a harness may look at. Nothing here but `spoilState` changes a replica, and all but `stateBytes` is
/// cheap enough to be looked at after each event.
extension Replica {
    /// The member's term.
    package var term: Term { node.core.term }
    /// Whom it voted for in this term.
    package var vote: MemberID? { node.core.vote }
    /// Its role.
    package var role: Raft.Role { node.core.role }
    /// Whether it leads.
    package var isLeader: Bool { node.core.isLeader }
    /// The leader of its term, when known.
    package var leader: MemberID? { node.core.leader }
    /// Everything up to here is on its disk, as it believes.
    package var durableIndex: LogIndex { node.core.durableIndex }
    /// How far each peer's durable log agrees with this leader's.
    package var peerMatches: [(member: MemberID, match: LogIndex)] { node.core.peerMatches }
    /// What it knows to be committed.
    package var commitIndex: LogIndex { node.core.commitIndex }
    /// What it has applied.
    package var appliedIndex: LogIndex { node.store.appliedIndex }
    /// Its last log entry.
    package var lastIndex: LogIndex { node.core.lastIndex }
    /// What its newest snapshot covers.
    package var snapshotIndex: LogIndex { node.core.snapshot.position.index }
    /// The position of an entry, nil outside the log.
    package func position(at index: LogIndex) -> LogPosition? { node.core.position(at: index) }
    /// The configuration in force.
    package var configuration: Configuration { node.core.configuration }
    /// Index of the entry that brought it.
    package var configurationIndex: LogIndex { node.core.configurationIndex }
    /// The change of the voters that this leader may propose at any moment.
    package var heldChange: MembershipChange? { membership.heldChange }
    /// Number of configurations in the log behind an index.
    package func configurations(behind index: LogIndex) -> Int {
        node.core.configurations(behind: index)
    }
    /// Rolling hash over everything applied.
    package var stateHash: UInt64 { node.store.stateHash }
    /// Revision of the map.
    package var revision: Int64 { node.store.revision }
    /// What the map counts towards the quota.
    package var logicalBytes: UInt64 { node.store.logicalBytes }
    /// Members that were removed; their ids are never used again.
    package var removedMemberIDs: [MemberID] { node.store.removedMemberIDs }
    /// Whether the cluster knows this member's name and client URLs.
    package var hasAnnouncedItself: Bool {
        node.store.members.contains {
            $0.id == node.id && $0.name == announcer.attributes.name
                && $0.clientURLs == announcer.attributes.clientURLs
        }
    }
    /// Calls that wait here.
    package var waitingCalls: Int {
        writes.pending.count + reads.pending.count + leases.pendingCount
            + clusterVersion.earlyCalls.count + node.queue.count
    }

    /// The whole map as a snapshot would hold it: equal on two members that applied the same.
    package mutating func stateBytes() -> [UInt8] {
        var encoder = SnapshotEncoder(node.store.takeView())
        var bytes: [UInt8] = []
        while let part = encoder.next(maxBytes: 1 << 20) { bytes += part }
        return bytes
    }
}

extension Replica {
    /// Makes the state another one than its log tells, as a fault in memory would.
    package mutating func spoilState() { node.store.spoil() }
    /// Whether others say that its data is wrong.
    package var isInDoubt: Bool { corruption.isAlarmed }
}

extension RecoveredReplica {
    /// Term and vote as read back.
    package var recordedVote: RecordedVote { log.vote }
    /// The log as read back: its base and the positions behind it.
    package var logPositions: [LogPosition] { Self.chainPositions(log, metadata) }
    /// What the log says is committed.
    package var recordedCommitIndex: LogIndex { log.commitIndex }
    /// The configuration that the member will go by.
    package var configuration: Configuration {
        let newest = log.entries.reversed().lazy.compactMap { entry in
            (try? PeerCodec.configuration(in: entry.bytes)) ?? nil
        }.first
        return newest ?? membership.configuration
    }
}
