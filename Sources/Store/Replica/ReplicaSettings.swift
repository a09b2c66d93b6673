import DurableLog
import KVCore
import RaftCore

/// What a member is configured with.
public struct ReplicaSettings: Sendable {
    /// Consensus.
    public var raft = RaftSettings()
    /// The log.
    public var log = DurableLogSettings()
    /// The map.
    public var store = StoreLimits()
    /// How much of the map is taken on at once.
    public var portions = Portions()
    /// How snapshots go to a file and come from one.
    public var snapshotPieces = SnapshotPieces()
    /// What is read at once for a range, while everything else waits; a larger one is read in
    /// steps. Chosen so that common ranges stay below it; where steps begin to pay isn't measured.
    public var directRange = RangeBounds(visits: 1_024, bytes: 256 << 10)
    /// Bytes of a request or of a message on a watch stream.
    public var maxRequestBytes: Int = .max
    /// Operations in each list of a transaction.
    public var maxTxnOperations = 128
    /// Entry bytes handed to the disk and not yet synced beyond which writes wait.
    public var maxUnsyncedBytes = 64 << 20
    /// Bytes of writes in one frame to the leader, about.
    public var forwardFrameBytes = 1 << 20
    /// How time is shared among clients.
    public var scheduling: SchedulingSettings = SchedulingSettings()
    /// How long a call may wait before it is answered with an error.
    public var requestTimeoutMicroseconds: Microseconds = 5_000_000
    /// Calls that may wait here at the same time; more are refused, except lease renewals.
    public var maxParkedRequests = 100_000
    /// Log bytes since the last snapshot that lead to the next one, if that is larger than the last
    /// snapshot itself.
    public var snapshotLogBytes = 128 << 20
    /// Entries since the last snapshot that lead to the next one.
    public var snapshotEntries: UInt64 = .max
    /// Entries kept behind a snapshot for followers that are a little behind.
    public var retainedEntries: UInt64 = 5_000
    /// Bytes of those entries, at most: a start reads them all.
    public var retainedBytes = 16 << 20
    /// How long the log must rest before its last batch is protected by a marker.
    public var idleMarkerMicroseconds: Microseconds = 200_000
    /// Bytes of applied entries kept in memory for followers that are a little behind.
    public var maxTailBytes = 16 << 20
    /// How often the remaining times of long leases are recorded.
    public var leaseCheckpointMicroseconds: Microseconds = 300_000_000
    /// How often a member whose disk is full looks for room.
    public var roomLookMicroseconds: Microseconds = 5_000_000
    /// How often an idle watch that asked for it hears that nothing happened (etcd's interval).
    public var watchProgressMicroseconds: Microseconds = 600_000_000
    /// How often a member under load puts on record what its disk holds.
    public var reportMicroseconds: Microseconds = 5_000_000
    /// This member's zone and leader priority.
    public var placement: MemberPlacement = MemberPlacement()
    /// How long a leader that an operator chose stays, although another has a higher priority.
    public var leaderHoldMicroseconds: Microseconds = 600_000_000
    /// The longest pause between transfers to a preferred member that keeps failing.
    public var maxLeaderBackoffMicroseconds: Microseconds = 600_000_000
    /// How much history is kept.
    public var history = HistorySettings()
    /// How old kept changes may become, in milliseconds; 0 for any age.
    public var keptMilliseconds: UInt64 = 90 * 86_400_000
    /// How often a leader looks for kept changes that are too old.
    public var keptReviewMicroseconds: Microseconds = 3_600_000_000
    /// The newest rules that this member follows. Less than what the program knows only where an
    /// upgrade is simulated.
    public var supportedVersion = ClusterRules.newestVersion
    /// The id for a member that is added with these peer URLs. Only simulations choose it; without
    /// this it is random.
    package var memberID: (@Sendable ([String]) -> MemberID)?

    /// The defaults.
    public init() {}

    /// What a member with these settings says of itself to others.
    public var profile: PeerProfile {
        guard supportedVersion > ClusterRules.firstVersion else { return .first }
        var abilities = PeerAbilities.all
        if supportedVersion < ClusterRules.versionWithUsers { abilities.remove(.knowsUsers) }
        if supportedVersion < ClusterRules.versionWithMemory { abilities.remove(.remembers) }
        if supportedVersion < ClusterRules.versionWithIndirectPermissions {
            abilities.remove(.checksIndirectPermissions)
        }
        if supportedVersion < ClusterRules.versionWithPurgeAndDocumentRules {
            abilities.subtract([.purgesAndValidatesDocuments, .knowsPlacement])
        }
        if supportedVersion < ClusterRules.versionWithTokenRevocation {
            abilities.subtract([.revokesTokens, .hearsStepDown])
        }
        return PeerProfile(abilities: abilities, quotaBytes: store.quotaBytes)
    }

    /// Raises the request timeout for a long election timeout. A round trip may take nearly that
    /// long, and a lease renewal at a follower needs up to five.
    public mutating func scaleRequestTimeout() {
        requestTimeoutMicroseconds = max(
            requestTimeoutMicroseconds, 5 * raft.electionTimeoutMicroseconds)
    }

    /// The shortest lease, in seconds: ⌈1.5 × election timeout⌉.
    var minLeaseSeconds: Int64 {
        Int64((raft.electionTimeoutMicroseconds * 3 / 2 + 999_999) / 1_000_000)
    }
}

/// How much of a snapshot is written, synced and read at once.
public struct SnapshotPieces: Equatable, Sendable {
    /// Content bytes in one LZ4 frame, about.
    public var frameBytes = 1 << 20
    /// Bytes after which the file is synced: the log shares the disk, and a sync of hundreds of
    /// megabytes at once would stand before its own.
    public var syncBytes = 1 << 20
    /// Bytes read from the file at a time.
    public var readBytes = 1 << 20

    /// The defaults.
    public init() {}

    /// Whether the file is to be synced when a piece of it has been written.
    public func isSyncDue(from start: Int, to end: Int) -> Bool {
        end / syncBytes > start / syncBytes
    }
}
