import DurableLog
import KVCore
import RaftCore
import Replica

/// One member: its directory, which outlives its processes, and the process that runs now.
final class Member {
    /// A noncopyable replica can't be reached through an optional; a reference can.
    final class Process {
        var replica: Replica
        /// Large ranges being read, and what their clients got so far.
        var ranges: RangeReaders
        var rangeBytes: [RequestID: [UInt8]] = [:]

        var isMemoryFull: Bool = false
        var pausedClients: Set<ClientID> = []
        var lastSnapshotReceived: Microseconds = 0

        init(_ replica: consuming Replica, maxSortedKeys: Int) {
            self.replica = replica
            ranges = RangeReaders(maxSortedKeys: maxSortedKeys)
        }
    }
    /// A snapshot as it came from a peer.
    struct ReceivedSnapshot {
        var file: String
        var bytes: [UInt8]
        var sender: Int
        var term: Term
    }
    /// What was on the disk at some time.
    struct Copy {
        var disk: SimulatedDisk
        /// The number of the process that ran then.
        var start: UInt64
        var lastIndex: LogIndex
        /// Whom it knows.
        var peers: [MemberID]
    }
    enum Condition: Equatable {
        case running
        /// Down until somebody starts it.
        case down
        /// It found damage in its directory, said so and refuses to run.
        case halted(String)
    }

    let position: Int
    let identity: DirectoryIdentity
    var disk: SimulatedDisk
    /// Disk calls that made the directory.
    let firstCall: Int
    var platter: PlatterAccount
    /// The newest batch of the log, and where the one before it in that file was written.
    var lastBatch: (file: String, offset: Int, bytes: [UInt8], previousOffset: Int) = ("", 0, [], 0)
    /// A segment that can't be synced while faults go on.
    var badSegment: String?
    /// The newest snapshot that a peer sent.
    var received: ReceivedSnapshot?
    var clock: SimulatedClock
    var process: Process?
    var condition: Condition = .down
    /// Counts the processes; what belongs to an earlier one is void.
    var boot: UInt64 = 0
    var pausedUntil: Microseconds = 0
    /// What happened during a pause, in order.
    var putOff: [World.Event] = []
    /// When the next `.timer` is scheduled.
    var wakesAt: Microseconds = .max
    /// Operations that wait for their lane or are under way; the first one is.
    var lanes: [[DiskOperation]] = [[], [], []]
    /// The log's operations end no sooner.
    var diskStallsUntil: Microseconds = 0
    /// Snapshots being written by the process.
    var snapshotJob: SnapshotJob?
    /// The newest rules that its program follows.
    var rulesVersion = ClusterRules.newestVersion
    let validator = SimulatedValidator()
    /// The newest that any of its programs has followed.
    var newestRulesEver = ClusterRules.firstVersion
    /// The quota it is started with; nil for that of the scenario.
    var quotaBytes: UInt64?
    /// How far the clock on its wall is ahead.
    var wallAheadMicroseconds: Microseconds = 0
    /// Whether the machine lost power since the last process ran.
    var lostPower = false
    var copy: Copy?
    /// Whether its directory is an older copy of itself.
    var isOutdated = false
    /// Whether not everybody would notice that. Then nobody else may fail until somebody has.
    var isBarelyNoticed = false
    /// Whether its state is another one than its log tells, or was when others found out.
    var isSpoiled = false
    var wasSpoiled = false
    /// The connections, by peer, on which it has heard what is on record of its directory.
    var introductions: [Int: UInt64] = [:]
    /// Whether something was destroyed on its disk for good.
    var isDamaged = false

    init(
        position: Int, identity: DirectoryIdentity, disk: SimulatedDisk, clock: SimulatedClock,
        platter: PlatterAccount
    ) {
        self.position = position
        self.identity = identity
        self.disk = disk
        self.firstCall = disk.callCount
        self.clock = clock
        self.platter = platter
    }

    var id: MemberID { identity.memberID }
    var isRunning: Bool { process != nil }
    /// Whether its directory and its state are what they should be.
    var isTrustworthy: Bool { !isOutdated && !isSpoiled && !isDamaged }
    /// The number of the process that runs, or ran last.
    var start: UInt64 { boot << 16 | id }

    /// A snapshot as peers get it; nil if it isn't there.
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
