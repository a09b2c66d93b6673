import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// A simulated member: its data directory, which outlives its processes, and its current process.
final class Member {
    /// A running process. It is a class because a noncopyable replica cannot be accessed through an
    /// optional.
    final class Process {
        var replica: Replica
        /// The large ranges in progress. `rangeBytes` holds the bytes sent for each so far.
        var ranges: RangeReaders
        var rangeBytes: [RequestID: [UInt8]] = [:]

        /// The operations and watches of `SimulatedStoreAccess`.
        var callbacks: [RequestID: SimulatedStoreAccess.Completion<[UInt8]>] = [:]
        var watchCallbacks: [WatchStreamID: (RequestFailure?) -> Void] = [:]

        /// The snapshots that it is sending, by receiver.
        var transfers: [MemberID: SnapshotTransfer] = [:]
        /// The last transfer that has connected to it.
        weak var incomingTransfer: SnapshotTransfer?

        var boundedTransfers: BoundedTransfers = BoundedTransfers()

        var scrubPass: ScrubPass?
        /// Whether its files have been damaged since a restart was last tried.
        var awaitsRestart: Bool = false
        /// The last purge that `checkErasure` has seen it erase.
        var erasedPurge: LogIndex = 0

        var isMemoryFull: Bool = false
        var pausedClients: Set<ClientID> = []
        var lastSnapshotReceived: Microseconds = 0
        /// When a link last lost a forwarded write of this process, or its rejection.
        var lastLostForward: Microseconds?
        var cancelledWrites: Set<SimulatedRequestID> = []
        /// The first unapplied index that a leader reported as the majority's, and when it did.
        var missing: (index: LogIndex, since: Microseconds)?
        /// The last heartbeat that the network delivered, with the time on the process's clock.
        var heartbeat: (term: Term, connection: UInt64, time: Microseconds)?
        /// The peers that have had no chance to check the directory since a restart.
        var uncheckedPeers: Set<MemberID> = []
        /// When the process started, on its own clock.
        let startedAt: Microseconds

        init(_ replica: consuming Replica, maxSortedKeys: Int, now: Microseconds) {
            startedAt = now
            self.replica = replica
            ranges = RangeReaders(maxSortedKeys: maxSortedKeys)
        }
    }
    /// A snapshot file received from a peer.
    struct ReceivedSnapshot: Equatable {
        var file: String
        var bytes: [UInt8]
        var sender: Int
        var term: Term
    }
    /// A copy of the disk at an earlier time.
    struct Copy {
        var disk: SimulatedDisk
        /// The start ID of the process that was running then.
        var start: UInt64
        var lastIndex: LogIndex
        /// The peers in the copy's configuration.
        var peers: [MemberID]
        var isOfSoleVoter: Bool
    }
    enum Condition: Equatable {
        case running
        /// Stopped until it is restarted.
        case down
        /// Stopped permanently for this reason, such as corruption in its directory.
        case halted(String)
    }

    let position: Int
    let identity: DirectoryIdentity
    var disk: SimulatedDisk
    /// The number of disk calls that initialized the directory.
    let firstCall: Int
    var durableState: DurableStateModel
    /// The newest batch of the log, and the offset of the previous batch in that file.
    var lastBatch: (file: String, offset: Int, bytes: [UInt8], previousOffset: Int) = ("", 0, [], 0)
    /// A segment whose syncs fail during the fault phase.
    var badSegment: String?
    /// The newest snapshot that a peer sent.
    var received: ReceivedSnapshot?
    var clock: SimulatedClock
    var process: Process?
    var condition: Condition = .down
    /// The number of the current process. Events for an earlier process are ignored.
    var boot: UInt64 = 0
    var pausedUntil: Microseconds = 0
    /// The events deferred during a pause, in order.
    var deferredEvents: [SimulationRun.Event] = []
    /// When the next `.timer` is scheduled.
    var wakesAt: Microseconds = .max
    /// The pending disk operations of each lane. The first one is in progress.
    var lanes: [[DiskOperation]] = [[], [], []]
    /// No log operation completes before this time.
    var diskStallsUntil: Microseconds = 0
    /// The snapshot that the process is writing.
    var snapshotJob: SnapshotJob?
    /// The highest cluster version that the member's release supports.
    var clusterVersion = ClusterVersionRecord.newestVersion
    /// The member's `--max-cluster-version`.
    var versionLimit: UInt8?
    /// The highest index that any of the member's processes has applied.
    var highestApplied: LogIndex = 0
    /// The configuration before the event whose effects are being executed.
    var configurationBeforeEvent: Configuration?
    let validator = SimulatedValidator()
    /// The highest cluster version that any of the member's processes has allowed.
    var highestVersionEver = ClusterVersionRecord.firstVersion
    /// The member's configured quota, or nil for the scenario's.
    var quotaBytes: UInt64?
    /// How far the member's wall clock is ahead.
    var wallAheadMicroseconds: Microseconds = 0
    /// Whether the machine lost power since the last process ran.
    var lostPower = false
    var copy: Copy?
    /// Whether the data directory was rolled back to an older copy.
    var hasStaleDirectory = false
    /// Whether only some peers can detect the rollback. Then no other member may fail until it is
    /// detected.
    var isPartlyDetectable = false
    /// Whether the member's state has diverged from its log and has not been repaired yet.
    var isCorrupt = false
    var wasCorrupt = false
    /// For each peer, the connection on which the member has received that peer's record of its
    /// directory.
    var introductions: [Int: UInt64] = [:]
    /// Whether data on the member's disk was permanently corrupted.
    var isDamaged = false

    init(
        position: Int, identity: DirectoryIdentity, disk: SimulatedDisk, clock: SimulatedClock,
        durableState: DurableStateModel
    ) {
        self.position = position
        self.identity = identity
        self.disk = disk
        self.firstCall = disk.callCount
        self.clock = clock
        self.durableState = durableState
    }

    var id: MemberID { identity.memberID }
    var isRunning: Bool { process != nil }
    /// Whether the member's directory and state are intact.
    var isTrustworthy: Bool { !hasStaleDirectory && !isCorrupt && !isDamaged }
    /// The start ID of the current or last process.
    var start: UInt64 { boot << 16 | id }

    /// Reads a snapshot file for sending, or returns nil if it is missing.
    func readSnapshot(_ file: String, term: Term) -> ReceivedSnapshot? {
        guard let size = try? disk.byteCount(of: file),
            let bytes = try? disk.read(file, offset: 0, byteCount: size)
        else { return nil }
        return ReceivedSnapshot(file: file, bytes: bytes, sender: position, term: term)
    }

    static func lane(_ lane: DiskLane) -> Int {
        switch lane {
        case .log: 0
        case .background: 1
        case .bulk: 2
        }
    }
}
