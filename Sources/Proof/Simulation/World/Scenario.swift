import KVCore
import RaftCore
import Replica

/// What a seed drew: the size of the cluster, its settings, the faults and the work.
public struct Scenario: Sendable {
    /// Voters at the start.
    public var members = 3
    /// Members at the start that don't vote.
    var learners = 0
    /// Where log and map begin.
    var genesis = Genesis()
    /// How long faults go on, before the world is healed.
    public var faultMicroseconds: Microseconds = 50_000_000
    /// How the replicas are set up.
    public var settings = ReplicaSettings()
    /// Key-values that a member's sorted ranges may refer to, all together.
    var maxSortedKeys = RangeReaders.maxSortedKeys
    /// The links.
    public var network = NetworkWeather()
    /// The disks.
    public var disk = DiskWeather()
    /// Clocks and processes.
    public var machine = MachineWeather()
    /// What the clients do.
    public var work = Workload()
    /// Blows that wait for their moments.
    var ambushes: [Ambush] = []
    /// Pause after such a blow.
    var ambushPauseElectionTimeouts: UInt64 = 5
    /// Whether an operator restores what is left when the faults end, and a world begins with that.
    var endsInDisaster = false
    /// Whether no fault happens, an installer grows the cluster, and requests must not time out.
    var isSteady = false
    /// Leader priorities by position, repeated for further members; empty for the default.
    var priorities: [UInt8] = []
    /// A loss of power at a chosen place; nil for none.
    var powerFailure: PowerFailure?

    /// Power lost in the middle of a member's disk call.
    struct PowerFailure: Sendable {
        var member: Int
        /// Counted from 1, from the member's first start on.
        var call: Int
        /// A call before that one, which fails; somebody starts the member again. Nil for none.
        var failedCall: Int?
        var tear: SimulatedDisk.Tear
    }

    /// How links behave, apart from being cut.
    public struct NetworkWeather: Sendable {
        /// Shortest time a frame is under way.
        public var minDelayMicroseconds: Microseconds = 100
        /// Longest time, but for the slow ones.
        public var maxDelayMicroseconds: Microseconds = 2_000
        /// Frames in a thousand that are lost without a trace.
        public var lossPermille: UInt64 = 0
        /// Consensus frames in a thousand that arrive twice.
        public var duplicationPermille: UInt64 = 0
        /// Consensus frames in a thousand that arrive much later, after others.
        public var replayPermille: UInt64 = 0
        /// Kinds of frame, by their first byte, that are lost, or late where order isn't kept.
        public var fickleKinds: [UInt8] = []
        /// How many of those, in a thousand.
        public var ficklePermille: UInt64 = 0
        /// How late they are at most.
        public var fickleMicroseconds: Microseconds = 0
        /// Answers to leaders in a thousand that are held back until the leader has lost its place, or
        /// for long.
        public var heldPermille: UInt64 = 0
        /// Whether frames keep their order, as over TCP.
        public var keepsOrder = true
        /// Shortest and longest time that a snapshot is under way.
        public var snapshotMicroseconds: ClosedRange<UInt64> = 1_000...30_000
        /// Mean time between cuts that leave a leader with entries of which some will stand; 0 for never.
        public var forksEveryMicroseconds: Microseconds = 0
        /// Mean time between losses of what a follower answers to a burst; 0 for never.
        public var lostAnswersEveryMicroseconds: Microseconds = 0
        /// Mean time between link faults anywhere (cuts, one-way cuts, resets); 0 for never.
        public var faultEveryMicroseconds: Microseconds = 0
    }

    /// How disks behave, apart from crashes.
    public struct DiskWeather: Sendable {
        /// Shortest and longest time of an operation.
        public var delayMicroseconds: ClosedRange<UInt64> = 50...800
        /// Operations in a thousand that take a hundred times as long.
        public var stallPermille: UInt64 = 0
        /// Whose log is slower than others'; nil for nobody's.
        public var slowMember: Int?
        /// How much slower.
        public var slowFactor: UInt64 = 1
        /// How much longer it takes to remove files than to write the log.
        public var removalFactor: UInt64 = 1
        /// Shortest and longest time of writing a snapshot.
        public var snapshotMicroseconds: ClosedRange<UInt64> = 500...20_000
        /// Calls in a million that fail.
        public var failuresPerMillion: UInt64 = 0
        /// Mean time until a disk fills up, or all do; 0 for never.
        public var fillsEveryMicroseconds: Microseconds = 0
        /// Mean time until a log's disk hangs for a while; 0 for never.
        var hangsEveryMicroseconds: Microseconds = 0
        /// Disk calls in a thousand after which a loss of power is tried on a copy of the disk.
        public var probePermille: UInt64 = 5
        /// Whether synced sectors rot while a member is down.
        public var rots = false
    }

    /// What happens to processes.
    public struct MachineWeather: Sendable {
        /// Mean time between crashes; 0 for never.
        public var crashEveryMicroseconds: Microseconds = 0
        /// Mean time between pauses; 0 for never.
        public var pauseEveryMicroseconds: Microseconds = 0
        /// How far clocks run fast or slow at most, in parts per million.
        public var driftPerMillion: UInt64 = 0
        /// Whether clocks jump ahead now and then.
        public var jumps = false
        /// Mean time between membership changes; 0 for never.
        public var membershipEveryMicroseconds: Microseconds = 0
        /// Mean time between hand-overs of leadership; 0 for never.
        public var transferEveryMicroseconds: Microseconds = 0
        /// Mean time between changes of a member's program, where all begin with an older one; 0 for
        /// never.
        public var upgradeEveryMicroseconds: Microseconds = 0
        /// The rules that the older program follows.
        public var olderRulesVersion = ClusterRules.firstVersion
        /// Whether the last thing that happens before the world is healed is that a leader, cut off
        /// from all others, is asked to remove itself.
        public var endsWithRemoval = false

        /// How much more time passes than the slowest clock shows, in millionths.
        var slowestPerMillion: UInt64 {
            driftPerMillion * 1_000_000 / (1_000_000 - driftPerMillion)
        }
    }

    /// What clients do.
    public struct Workload: Sendable {
        /// Clients, each with one call at a time.
        public var sessions = 6
        /// Calls a second, over all clients.
        public var callsPerSecond: UInt64 = 20
        /// Different keys.
        public var keys = 12
        /// Transactions in a thousand that put a hundred keys.
        public var loadPermille: UInt64 = 0
        /// Changes in a thousand that are people's, and are kept.
        public var reasonPermille: UInt64 = 0
        /// Values in a thousand that are empty.
        var emptyPermille: UInt64 = 0
        /// Mean time until a member's memory budget holds clients back; 0 for never.
        var pressureEveryMicroseconds: Microseconds = 0
        /// Mean time between purges of the change history; 0 for never.
        var purgeEveryMicroseconds: Microseconds = 0
        /// Whether some of the keys hold validation rules for the others.
        var hasRules = false
        /// Watch streams.
        public var watches = 3
        /// How often each kind of call is drawn.
        public var weights = CallWeights()
        /// Values in a thousand that take several sectors.
        public var bulkPermille: UInt64 = 0
        /// Whether clients turn to those who still follow a leader that was deposed.
        public var seeksDeposed = false
        /// Whether clients put, delete and read single keys only, so that a search can look for an
        /// order of what they saw without believing any revision.
        public var singleKeysOnly = false
        /// Whether clients are users, whose rights change.
        public var hasUsers: Bool { weights.users > 0 }
    }

    /// Relative frequencies.
    public struct CallWeights: Sendable {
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

        static let singleKeys = CallWeights(
            put: 40, deleteRange: 10, transaction: 0, read: 50, compact: 0, grant: 0,
            keepAlive: 0, revoke: 0, timeToLive: 0, leases: 0, hash: 0)
    }

    /// A calm world with three members.
    public init() {}

    /// The scenario of a seed.
    public init(seed: UInt64) {
        self =
            seed % Self.steadySeeds == Self.steadySeeds - 1
            ? .steady(seed: seed) : Scenario(withFaults: seed)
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
        drawShapes(&random)
        if seed % Self.singleKeySeeds == 0 {
            work.singleKeysOnly = true
            work.weights = .singleKeys
        }
        settings.directRange = RangeBounds(
            visits: random.draw(1...12), bytes: random.draw(1...2_000))
        drawRoom(seed)
        drawBounds(seed)
        drawOrigins(seed)
        drawUpgrades(seed)
        drawUsers(seed)
        drawMemory(seed)
        drawHistory(seed)
        drawContent(seed)
        drawPriorities(seed)
        drawOverload(seed)
        var ends = RandomStream(seed: seed ^ 0xD15A_57E4)
        endsInDisaster = ends.chance(work.weights.grant > 10 ? 300 : 120)
        var reports = RandomStream(seed: seed ^ 0x4E_9047)
        settings.reportMicroseconds = reports.draw(UInt64(200_000)...5_000_000)
    }

    /// From a stream of its own. Few distinct values, so that some members are equal.
    private mutating func drawPriorities(_ seed: UInt64) {
        var random: RandomStream = RandomStream(seed: seed ^ 0x5_17E5)
        guard random.chance(250) else { return }
        priorities = (0..<7).map { _ in random.pick([0, 50, 50, 100, 100]) ?? 0 }
        settings.leaderHoldMicroseconds =
            random.draw(UInt64(8)...12) * settings.raft.electionTimeoutMicroseconds
        settings.maxLeaderBackoffMicroseconds =
            random.draw(UInt64(5)...60) * settings.raft.electionTimeoutMicroseconds
    }

    /// From a stream of its own: validation rules, empty values, frequent progress notifications.
    private mutating func drawContent(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0xC0_47E7)
        guard !work.singleKeysOnly else { return }
        work.hasRules = random.chance(150)
        if random.chance(300) { work.emptyPermille = random.draw(UInt64(20)...400) }
        if random.chance(40) {
            // Notifications fall due while watchers catch up, a few changes at a time.
            settings.watchProgressMicroseconds = random.draw(UInt64(5_000)...30_000)
            settings.portions.watches.changes = random.draw(1...3)
            work.watches = 5
        }
    }

    /// From a stream of its own: how much history leaders keep by themselves.
    private mutating func drawHistory(_ seed: UInt64) {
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

    /// From a stream of its own.
    private mutating func drawUpgrades(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x0B_00D0)
        guard random.chance(250) else { return }
        machine.upgradeEveryMicroseconds = random.draw(UInt64(500_000)...6_000_000)
        if random.chance(500) {
            machine.olderRulesVersion = UInt32(
                random.draw(
                    Int(ClusterRules.versionWithRules)...Int(ClusterRules.newestVersion) - 1))
        }
    }

    /// From a stream of its own.
    private mutating func drawUsers(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x05E2_5EED)
        guard !work.singleKeysOnly, random.chance(250) else { return }
        work.weights.users = random.draw(UInt64(2)...20)
    }

    /// From a stream of its own: what people change, and want to be taken back.
    private mutating func drawMemory(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x3E_3041)
        settings.store.keptVersions = random.draw(1...20)
        settings.store.provisionalChanges = random.draw(1...60)
        settings.keptMilliseconds = random.draw(UInt64(500)...30_000)
        settings.keptReviewMicroseconds = random.draw(UInt64(200_000)...10_000_000)
        settings.store.keptChangesAtOnce = random.draw(1...50)
        work.reasonPermille = random.chance(500) ? random.draw(UInt64(50)...1_000) : 0
        guard !work.singleKeysOnly, random.chance(400) else { return }
        work.weights.wills = random.draw(UInt64(2)...20)
    }

    /// From a stream of its own: where numbers begin, how much there is, who is there.
    private mutating func drawOrigins(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x6E_E515)
        if random.chance(150) { genesis = .near(&random) }
        if random.chance(100) { settings.store.quotaBytes = random.draw(UInt64(500)...30_000) }
        if random.chance(100) { holdAnswers(&random) }
        if random.chance(100) { listenToLearners(&random) }
        if seed % Self.manyKeysSeeds == 1 { growMap(&random) }
    }

    /// One seed in so many has enough keys for nodes of the map's tree to split.
    static let manyKeysSeeds: UInt64 = 50

    /// From a stream of its own: a seed's other draws are older than this.
    private mutating func drawRoom(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0xF011_D15C)
        settings.roomLookMicroseconds = random.draw(UInt64(100_000)...1_000_000)
        if random.chance(200) {
            disk.fillsEveryMicroseconds = random.draw(UInt64(500_000)...8_000_000)
            // Segments that a snapshot set free would do for the whole run.
            settings.log.segmentByteCount = 16 << 10
            settings.log.maxReadySegments = random.draw(0...1)
            settings.snapshotEntries = random.draw(UInt64(50)...2_000)
            work.bulkPermille = random.draw(UInt64(100)...500)
            work.callsPerSecond = 40
        }
    }

    /// One seed in so many is searched for an order.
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
        settings.raft.readPatienceMicroseconds = random.draw(UInt64(1_000)...100_000)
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
        disk.rots = random.chance(300)
    }

    private mutating func drawMachine(_ random: inout RandomStream) {
        if random.chance(750) {
            machine.crashEveryMicroseconds = random.draw(UInt64(1_000_000)...20_000_000)
        }
        if random.chance(400) {
            machine.pauseEveryMicroseconds = random.draw(UInt64(1_000_000)...20_000_000)
        }
        if random.chance(500) { machine.driftPerMillion = random.draw(UInt64(0)...20_000) }
        // Beyond what a quartz does: only what leases promise may stretch with it.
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
