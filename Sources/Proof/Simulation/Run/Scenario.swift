import KVCore
import MartletRaftCore
import MartletReplica

/// The parameters that a seed determines: cluster size, settings, faults and workload.
public struct Scenario: Sendable {
    /// The initial number of voters.
    public var members = 3
    /// The initial number of learners.
    var learners = 0
    /// The initial log position and store.
    var genesis = Genesis()
    /// The duration of the fault phase.
    public var faultMicroseconds: Microseconds = 50_000_000
    /// The settings of every replica.
    public var settings = ReplicaSettings()
    /// The limit on key-value pairs that all of a member's sorted ranges may hold together.
    var maxSortedKeys = RangeReaders.maxSortedKeys
    /// The network's fault profile.
    public var network = NetworkFaultProfile()
    /// The disks' fault profile.
    public var disk = DiskFaultProfile()
    /// The fault profile of clocks and processes.
    public var machine = MachineFaultProfile()
    /// The clients' workload.
    public var work = Workload()
    /// The targeted faults.
    var targetedFaults: [TargetedFault] = []
    /// The minimum pause after a targeted fault.
    var targetedFaultPauseElectionTimeouts: UInt64 = 5
    /// Whether an operator restores a surviving directory when the faults end, and a second run
    /// starts from it.
    var endsInDisaster = false
    /// Whether no fault happens, an installer grows the cluster, and requests must not time out.
    var isSteady = false
    /// Leader priorities by position, repeated for further members; empty for the default.
    var priorities: [UInt8] = []
    /// A power failure at a chosen disk call, if any.
    var powerFailure: PowerFailure?

    /// A power failure in the middle of a member's disk call.
    struct PowerFailure: Sendable {
        var member: Int
        /// The number of the disk call, counted from 1 at the member's first start.
        var call: Int
        /// An earlier disk call that fails, if any. The member is restarted afterwards.
        var failedCall: Int?
        var tear: SimulatedDisk.Tear
    }

    /// The latency and faults of the links between members.
    public struct NetworkFaultProfile: Sendable {
        /// The minimum latency of a frame.
        public var minDelayMicroseconds: Microseconds = 100
        /// The maximum latency of a frame that no fault delays.
        public var maxDelayMicroseconds: Microseconds = 2_000
        /// The number of frames per thousand that are silently lost.
        public var lossPermille: UInt64 = 0
        /// The number of Raft frames per thousand that arrive twice.
        public var duplicationPermille: UInt64 = 0
        /// The number of Raft frames per thousand that are replayed much later.
        public var replayPermille: UInt64 = 0
        /// The unreliable frame types, by first byte. They are lost on ordered links and delayed on
        /// others.
        public var unreliableKinds: [UInt8] = []
        /// The number of such frames per thousand that are affected.
        public var unreliablePermille: UInt64 = 0
        /// The maximum extra delay of such a frame.
        public var unreliableMicroseconds: Microseconds = 0
        /// The number of responses to leaders per thousand that are held back until a leader change
        /// or a long timeout.
        public var heldPermille: UInt64 = 0
        /// Whether frames keep their order, as over TCP.
        public var keepsOrder = true
        /// The range of a snapshot's transfer time.
        public var snapshotMicroseconds: ClosedRange<UInt64> = 1_000...30_000
        /// Mean time between partitions that fork the leader's log; 0 for never.
        public var forksEveryMicroseconds: Microseconds = 0
        /// Mean time between losses of a follower's responses to a burst; 0 for never.
        public var lostResponsesEveryMicroseconds: Microseconds = 0
        /// Mean time between link faults anywhere (cuts, one-way cuts, resets); 0 for never.
        public var faultEveryMicroseconds: Microseconds = 0
        /// Whether the fault phase ends with the reset of a link that carries forwarded writes.
        var endsWithBrokenForwards: Bool = false
    }

    /// The latency and faults of disks, apart from crashes.
    public struct DiskFaultProfile: Sendable {
        /// The range of an operation's latency.
        public var delayMicroseconds: ClosedRange<UInt64> = 50...800
        /// The number of operations per thousand that take a hundred times as long.
        public var stallPermille: UInt64 = 0
        /// The position of the member with a slow log, if any.
        public var slowMember: Int?
        /// The factor by which that member's log is slower.
        public var slowFactor: UInt64 = 1
        /// The factor by which removing or renaming a file is slower than writing the log.
        public var removalFactor: UInt64 = 1
        /// The range of the time to write a snapshot.
        public var snapshotMicroseconds: ClosedRange<UInt64> = 500...20_000
        /// The number of disk calls per million that fail.
        public var failuresPerMillion: UInt64 = 0
        /// Mean time until a disk fills up, or all do; 0 for never.
        public var fillsEveryMicroseconds: Microseconds = 0
        /// Mean time until a log's disk hangs for a while; 0 for never.
        var hangsEveryMicroseconds: Microseconds = 0
        /// The number of disk calls per thousand that are followed by a power-loss probe.
        public var probePermille: UInt64 = 5
        /// Whether synced sectors are corrupted while a member is down.
        public var corruptsSectors = false
        /// The number of reads per thousand whose file is damaged first, while its member runs.
        var damagePermille: UInt64 = 0
        /// Mean time until files of a running member are damaged, unread; 0 for never.
        var rotsEveryMicroseconds: Microseconds = 0
        /// Whether anything damages the files of running members.
        var damagesFiles: Bool { damagePermille > 0 || rotsEveryMicroseconds > 0 }
        /// The unit that a power failure garbles, or nil for the one that the log is told.
        var physicalSectorBytes: Int?
    }

    /// The faults of processes and clocks, and the operator's actions.
    public struct MachineFaultProfile: Sendable {
        /// Mean time between crashes; 0 for never.
        public var crashEveryMicroseconds: Microseconds = 0
        /// Mean time between pauses; 0 for never.
        public var pauseEveryMicroseconds: Microseconds = 0
        /// The maximum clock drift in either direction, in parts per million.
        public var driftPerMillion: UInt64 = 0
        /// Whether clocks occasionally jump forward.
        public var jumps = false
        /// Mean time between membership changes; 0 for never.
        public var membershipEveryMicroseconds: Microseconds = 0
        /// Mean time between corruptions of a member's state; 0 for never, and nil for one in two
        /// membership changes.
        var corruptionEveryMicroseconds: Microseconds?
        /// Mean time between leadership transfers; 0 for never.
        public var transferEveryMicroseconds: Microseconds = 0
        /// Mean time between upgrades or downgrades of a member; 0 for never. If set, all members
        /// start with an older release.
        public var upgradeEveryMicroseconds: Microseconds = 0
        /// The highest cluster version that the older release supports.
        public var olderClusterVersion = ClusterVersionRecord.firstVersion
        /// Whether the fault phase ends with a request to a partitioned leader to remove itself.
        public var endsWithRemoval = false
        /// The position of the member that takes seconds for most large entries, if any.
        var slowApplyMember: Int?

        /// How much more real time passes than the slowest clock measures, in parts per million.
        var slowestPerMillion: UInt64 {
            driftPerMillion * 1_000_000 / (1_000_000 - driftPerMillion)
        }
    }

    /// The number of clients and the mix of their requests.
    public struct Workload: Sendable {
        /// The number of clients, each with one request in flight at a time.
        public var sessions = 6
        /// The total request rate of all clients.
        public var requestsPerSecond: UInt64 = 20
        /// The number of distinct keys.
        public var keys = 12
        /// The number of transactions per thousand that put a hundred keys.
        public var loadPermille: UInt64 = 0
        /// The number of writes per thousand that are manual changes, which the change history
        /// records.
        public var reasonPermille: UInt64 = 0
        /// The number of puts per thousand that have a lease.
        var leasedPermille: UInt64 = 250
        /// Whether users and passwords stay as they are, so that tokens outlive auth changes.
        var changesOnlyRoles: Bool = false
        /// The number of values per thousand that are empty.
        var emptyPermille: UInt64 = 0
        /// Mean time between periods in which a member's memory budget throttles clients; 0 for
        /// never.
        var pressureEveryMicroseconds: Microseconds = 0
        /// Mean time between purges of the change history; 0 for never.
        var purgeEveryMicroseconds: Microseconds = 0
        /// Mean time between backups; 0 for never.
        var backupEveryMicroseconds: Microseconds = 0
        /// The number of requests per thousand that their clients cancel early.
        var cancelPermille: UInt64 = 0
        /// Whether some of the keys hold validation rules for the others.
        var hasRules = false
        /// The number of clients that compete for one lock.
        var lockClients: Int = 0
        /// The number of watch streams.
        public var watches = 3
        /// The relative frequency of each kind of request.
        public var weights = RequestWeights()
        /// The number of values per thousand that span several sectors.
        public var bulkPermille: UInt64 = 0
        /// Whether clients switch to members that still follow a deposed leader.
        public var seeksDeposed = false
        /// Whether clients only put, delete and read single keys, so that `OrderSearch` can check
        /// linearizability without trusting revisions.
        public var singleKeysOnly = false
        /// Whether clients authenticate as users, whose permissions change.
        public var hasUsers: Bool { weights.users > 0 }
    }

    /// The relative frequencies of the kinds of requests.
    public struct RequestWeights: Sendable {
        var put: UInt64 = 30
        var deleteRange: UInt64 = 6
        var transaction: UInt64 = 16
        var read: UInt64 = 30
        var compact: UInt64 = 1
        var grant: UInt64 = 4
        var keepAlive: UInt64 = 10
        var revoke: UInt64 = 2
        var timeToLive: UInt64 = 3
        var leases: UInt64 = 1
        var hash: UInt64 = 1
        var users: UInt64 = 0
        var wills: UInt64 = 0

        static let singleKeys = RequestWeights(
            put: 40, deleteRange: 10, transaction: 0, read: 50, compact: 0, grant: 0,
            keepAlive: 0, revoke: 0, timeToLive: 0, leases: 0, hash: 0)
    }

    /// Creates a scenario with three members and no faults.
    public init() {}

    /// Creates the scenario of a seed.
    public init(seed: UInt64) {
        self =
            seed % Self.steadySeeds == Self.steadySeeds - 1
            ? .steady(seed: seed) : Scenario(withFaults: seed)
        if let focus = Focus(seed: seed) { narrow(to: focus) }
        drawSectors(seed)
    }

    init(withFaults seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x5CE9_A210)
        let sizes = [1, 2, 3, 3, 3, 3, 4, 5, 5, 7]
        members = random.pick(sizes) ?? 3
        drawSettings(&random)
        drawNetwork(&random)
        drawDisk(&random)
        drawMachine(&random)
        drawWork(&random)
        drawFaultProfiles(&random)
        if seed % Self.singleKeySeeds == 0 {
            work.singleKeysOnly = true
            work.weights = .singleKeys
        }
        settings.directRange = RangeBounds(
            visits: random.draw(1...12), bytes: random.draw(1...2_000))
        drawFullDisks(seed)
        drawBounds(seed)
        drawOrigins(seed)
        drawUpgrades(seed)
        drawUsers(seed)
        drawChangeHistory(seed)
        drawAutoCompaction(seed)
        drawContent(seed)
        drawPriorities(seed)
        drawOverload(seed)
        drawStaleness(seed)
        drawLocks(seed)
        var ends = RandomStream(seed: seed ^ 0xD15A_57E4)
        endsInDisaster = ends.chance(work.weights.grant > 10 ? 300 : 120)
        var reports = RandomStream(seed: seed ^ 0x4E_9047)
        settings.reportMicroseconds = reports.draw(UInt64(200_000)...5_000_000)
    }

    /// Draws disks with larger physical sectors, from its own random stream.
    private mutating func drawSectors(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x5EC_7025)
        guard random.chance(200) else { return }
        settings.log.sectorByteCount = random.chance(800) ? 4_096 : 1_024
        // The part that a full disk reserves for votes must still hold some batches.
        if disk.fillsEveryMicroseconds > 0 { settings.log.segmentByteCount = 128 << 10 }
    }

    /// Draws lock clients from its own random stream. They replace part of the other load, because
    /// the slowest clusters could not carry both.
    private mutating func drawLocks(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x10C_4ED)
        guard !work.singleKeysOnly, random.chance(250) else { return }
        work.lockClients = random.draw(2...4)
        work.requestsPerSecond -= work.requestsPerSecond / 3
    }

    /// Draws leader priorities from its own random stream. It uses few distinct values, so that
    /// some members tie.
    private mutating func drawPriorities(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x5_17E5)
        guard random.chance(250) else { return }
        priorities = (0..<7).map { _ in random.pick([0, 50, 50, 100, 100]) ?? 0 }
        settings.leaderHoldMicroseconds =
            random.draw(UInt64(8)...12) * settings.raft.electionTimeoutMicroseconds
        settings.maxLeaderBackoffMicroseconds =
            random.draw(UInt64(5)...60) * settings.raft.electionTimeoutMicroseconds
    }

    /// Draws validation rules, empty values and frequent progress notifications, from its own
    /// random stream.
    private mutating func drawContent(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0xC0_47E7)
        guard !work.singleKeysOnly else { return }
        work.hasRules = random.chance(150)
        if random.chance(300) { work.emptyPermille = random.draw(UInt64(20)...400) }
        if random.chance(40) {
            // Notifications become due while watchers catch up, a few changes at a time.
            settings.watchProgressMicroseconds = random.draw(UInt64(5_000)...30_000)
            settings.workLimits.watches.changes = random.draw(1...3)
            work.watches = 5
        }
    }

    /// Draws the auto-compaction settings, from its own random stream.
    private mutating func drawAutoCompaction(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x41_5702)
        settings.history.sparedMicroseconds = random.draw(UInt64(100_000)...20_000_000)
        settings.history.reviewMicroseconds = random.draw(UInt64(100_000)...10_000_000)
        var memory = random.forked(1)
        if memory.chance(40) {
            settings.history.memoryBudgetBytes = memory.draw(UInt64(5_000)...50_000)
        }
        guard random.chance(250) else { return }
        settings.history.retention =
            random.chance(500)
            ? .microseconds(random.draw(UInt64(1_000_000)...20_000_000))
            : .revisions(Int64(random.draw(0...300)))
    }

    /// Draws rolling upgrades, from its own random stream.
    private mutating func drawUpgrades(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x0B_00D0)
        guard random.chance(250) else { return }
        machine.upgradeEveryMicroseconds = random.draw(UInt64(500_000)...6_000_000)
        if random.chance(500) {
            machine.olderClusterVersion = UInt32(
                random.draw(
                    Int(ClusterVersionRecord.versionWithReplicatedQuota)...Int(
                        ClusterVersionRecord.newestVersion) - 1))
        }
    }

    /// Draws the rate of auth changes, from its own random stream.
    private mutating func drawUsers(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x05E2_5EED)
        guard !work.singleKeysOnly, random.chance(250) else { return }
        work.weights.users = random.draw(UInt64(2)...20)
    }

    /// Draws the change history settings and the rates of manual changes and confirmed commits,
    /// from its own random stream.
    private mutating func drawChangeHistory(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x3E_3041)
        settings.store.retainedVersions = random.draw(1...20)
        settings.store.unconfirmedChanges = random.draw(1...60)
        settings.changeRetentionMilliseconds = random.draw(UInt64(500)...30_000)
        settings.changeExpiryIntervalMicroseconds = random.draw(UInt64(200_000)...10_000_000)
        settings.store.recordedChangesPerEntry = random.draw(1...50)
        work.reasonPermille = random.chance(500) ? random.draw(UInt64(50)...1_000) : 0
        guard !work.singleKeysOnly, random.chance(400) else { return }
        work.weights.wills = random.draw(UInt64(2)...20)
    }

    /// Draws the initial numbers, quota, late responses, learners and key count, from its own
    /// random stream.
    private mutating func drawOrigins(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x6E_E515)
        if random.chance(150) { genesis = .near(&random) }
        if random.chance(100) { settings.store.quotaBytes = random.draw(UInt64(500)...30_000) }
        if random.chance(100) { delayResponses(&random) }
        if random.chance(100) { listenToLearners(&random) }
        if seed % Self.manyKeysSeeds == 1 { growMap(&random) }
    }

    /// One in this many seeds has enough keys for B+tree nodes to split.
    static let manyKeysSeeds: UInt64 = 50

    /// Draws full-disk faults from its own random stream, so that a seed's other draws stay the
    /// same.
    private mutating func drawFullDisks(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0xF011_D15C)
        settings.diskSpaceRetryMicroseconds = random.draw(UInt64(100_000)...1_000_000)
        if random.chance(200) {
            disk.fillsEveryMicroseconds = random.draw(UInt64(500_000)...8_000_000)
            // Limit the reusable segments, or those freed by snapshots would last for the whole
            // run.
            settings.log.segmentByteCount = 16 << 10
            settings.log.maxReadySegments = random.draw(0...1)
            settings.snapshotEntries = random.draw(UInt64(50)...2_000)
            work.bulkPermille = random.draw(UInt64(100)...500)
            work.requestsPerSecond = 40
        }
    }

    /// One in this many seeds is checked for linearizability.
    static let singleKeySeeds: UInt64 = 40

    private mutating func drawSettings(_ random: inout RandomStream) {
        let election = random.draw(UInt64(300_000)...1_000_000)
        settings.raft.electionTimeoutMicroseconds = election
        settings.raft.heartbeatIntervalMicroseconds = election / random.draw(UInt64(4)...10)
        settings.raft.maxMessageBytes = random.draw(300...4_096)
        settings.raft.maxMessageEntries =
            random.chance(500) ? random.draw(1...3) : random.draw(4...64)
        settings.raft.maxInflightMessages =
            random.chance(500) ? random.draw(1...3) : random.draw(4...16)
        settings.raft.maxInflightBytes = random.draw(1_024...16_384)
        settings.raft.maxPendingReads = random.draw(4...64)
        if random.chance(500) { settings.raft.manyReadsPerSecond = random.draw(0...30) }
        settings.raft.readQuorumTimeoutMicroseconds = random.draw(UInt64(1_000)...100_000)
        settings.raft.maxUncommittedBytes = random.draw(4_096...65_536)
        settings.log.segmentByteCount = random.draw(16...64) << 10
        settings.log.maxBatchPayloadBytes = random.draw(1...4) << 10
        settings.snapshotEntries = random.draw(UInt64(10)...300)
        settings.retainedEntries = random.draw(UInt64(0)...60)
        settings.retainedBytes = random.draw(256...16_384)
        settings.maxTailBytes = random.draw(512...16_384)
        settings.leaseCheckpointMicroseconds = random.draw(UInt64(1_000_000)...20_000_000)
        settings.watchProgressMicroseconds = random.draw(UInt64(1_000_000)...10_000_000)
        settings.scheduling.turnWork = random.draw(12...512)
        settings.maxTxnOperations = random.draw(3...16)
        settings.requestTimeoutMicroseconds = 3_000_000
    }

    private mutating func drawNetwork(_ random: inout RandomStream) {
        network.minDelayMicroseconds = random.draw(UInt64(20)...500)
        network.maxDelayMicroseconds = random.draw(UInt64(500)...20_000)
        network.keepsOrder = random.chance(500)
        if random.chance(500) { network.lossPermille = random.draw(UInt64(1)...100) }
        if !network.keepsOrder, random.chance(600) {
            network.duplicationPermille = random.draw(UInt64(1)...100)
            network.replayPermille = random.draw(UInt64(0)...20)
        }
        if random.chance(700) {
            network.faultEveryMicroseconds = random.draw(UInt64(500_000)...15_000_000)
        }
    }

    private mutating func drawDisk(_ random: inout RandomStream) {
        let slowest = random.draw(UInt64(100)...10_000)
        disk.delayMicroseconds = 20...slowest
        if random.chance(300) { disk.stallPermille = random.draw(UInt64(1)...20) }
        if random.chance(250) { disk.failuresPerMillion = random.draw(UInt64(20)...1_000) }
        disk.corruptsSectors = random.chance(300)
    }

    private mutating func drawMachine(_ random: inout RandomStream) {
        if random.chance(750) {
            machine.crashEveryMicroseconds = random.draw(UInt64(1_000_000)...20_000_000)
        }
        if random.chance(400) {
            machine.pauseEveryMicroseconds = random.draw(UInt64(1_000_000)...20_000_000)
        }
        if random.chance(500) { machine.driftPerMillion = random.draw(UInt64(0)...20_000) }
        // Drift far beyond a real oscillator's may affect only the lease guarantees.
        if random.chance(50) { machine.driftPerMillion = random.draw(UInt64(20_000)...200_000) }
        machine.jumps = random.chance(200)
        if random.chance(400) {
            machine.membershipEveryMicroseconds = random.draw(UInt64(2_000_000)...15_000_000)
        }
        if random.chance(400) {
            machine.transferEveryMicroseconds = random.draw(UInt64(1_000_000)...15_000_000)
        }
    }

    private mutating func drawWork(_ random: inout RandomStream) {
        work.sessions = random.draw(2...10)
        work.keys = random.draw(2...24)
        work.watches = random.draw(0...5)
        if random.chance(100) { work.weights.compact = 10 }
        if random.chance(200) {
            work.weights.grant = 20
            work.weights.keepAlive = 40
            work.weights.revoke = random.draw(UInt64(2)...20)
        }
    }
}
