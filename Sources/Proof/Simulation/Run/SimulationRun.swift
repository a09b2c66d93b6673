import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// One simulation run: a cluster, its clients and its faults, all derived from one seed.
///
/// A run has three phases. First, faults are injected. Then a random majority is healed permanently
/// while the rest stays broken, and it must serve again within ten election timeouts. Finally,
/// clients stop, every lease must expire, and all healed members must converge to the same state.
public final class SimulationRun {
    enum Phase {
        case faults
        case recovery
        case quiet
    }

    let seed: UInt64
    let scenario: Scenario
    static let clusterID: UInt64 = 99
    /// The initial membership.
    let initialMembership: MembershipRecord
    private var trace = Trace()
    private(set) var now: Microseconds = 1_000
    var queue = EventQueue<Event>()
    var members: [Member] = []
    var network: SimulatedNetwork
    var clients: Clients
    var lockClients: [LockClient] = []
    var faults: Faults
    var phase = Phase.faults
    lazy var installer = Installer(scenario)
    /// Each member's configuration when it was last checked.
    var configurations: [MemberID: Configuration] = [:]
    /// The positions of the permanently healed members.
    var healed: [Int] = []
    var recovery: RecoveryMonitor?
    /// The number of watch responses with events so far.
    var watchEventCount: Int = 0
    var quietStart: Microseconds = 0
    /// When a member last became leader.
    var newestLeadership: Microseconds = 0
    /// The time by which all injected delays of background jobs have ended.
    var slowJobsEnd: Microseconds = 0
    private(set) var violation: Violation?
    /// The number of events handled so far.
    public private(set) var eventCount = 0

    var random: RandomStream
    var diskRandom: RandomStream
    var clockRandom: RandomStream
    var rangeRandom: RandomStream

    // The checks.
    var electionSafety = ElectionSafety()
    var voteDurability = VoteDurability()
    var monotonicity = Monotonicity()
    var committedHistory: CommittedHistory
    var leaderCompleteness = LeaderCompleteness()
    var logMatching: LogMatching
    let oneConfigurationChange = OneConfigurationChange()
    var stateAgreement = StateAgreement()
    let quorumDurability = QuorumDurability()
    var matchIndexAccuracy = MatchIndexAccuracy()
    var termOrigin: TermOrigin
    var electionQuorum = ElectionQuorum()
    var readQuorum = ReadQuorum()
    var currentTermCommit = CurrentTermCommit()
    var configurationConsistency = ConfigurationConsistency()
    var durableIndexAccuracy = DurableIndexAccuracy()
    var timestampMonotonicity = TimestampMonotonicity()
    var acknowledgementRetention = AcknowledgementRetention()
    var lockOracle = LockOracle()
    var leaderStepDown: LeaderStepDown
    var preferredTransfers: PreferredTransfers
    /// The responses that are held back, by receiver.
    var heldFrames: [Int: [Event]] = [:]
    var powerProbe: PowerProbe
    var faultTrigger: FaultTrigger
    /// The bytes of every entry written to any disk, by index. An index has one entry per term.
    var writtenEntries: [[(term: Term, bytes: [UInt8])]] = []

    /// Creates a run and starts its members. By default, the scenario is drawn from the seed.
    public init(seed: UInt64, scenario: Scenario? = nil) {
        let scenario = scenario ?? Scenario(seed: seed)
        self.seed = seed
        self.scenario = scenario
        let root = RandomStream(seed: seed)
        random = root.forked(1)
        diskRandom = root.forked(2)
        clockRandom = root.forked(3)
        rangeRandom = root.forked(17)
        network = SimulatedNetwork(profile: scenario.network, random: root.forked(4))
        faults = Faults(scenario: scenario, random: root.forked(5))
        clients = Clients(scenario: scenario, random: root.forked(6))
        powerProbe = PowerProbe(permille: scenario.disk.probePermille, random: root.forked(7))
        faultTrigger = FaultTrigger(scenario: scenario, random: root.forked(8))
        let timeout = scenario.settings.raft.electionTimeoutMicroseconds
        leaderStepDown = LeaderStepDown(
            timeout: timeout + timeout * scenario.machine.slowestPerMillion / 1_000_000
                + 10_000)
        preferredTransfers = PreferredTransfers(
            electionTimeout: timeout, checksTimes: !scenario.machine.jumps)
        committedHistory = CommittedHistory(start: scenario.genesis.position)
        termOrigin = TermOrigin(start: scenario.genesis.position.term)
        logMatching = LogMatching(start: scenario.genesis.position.index)
        let isRestored = scenario.genesis.restored != nil
        initialMembership = scenario.initialMembership(isRestored: isRestored)
        for position in 0..<scenario.members + scenario.learners {
            addMember(joining: isRestored && position > 0 ? initialMembership : nil)
        }
        if let failure = scenario.powerFailure {
            let member = members[failure.member]
            member.disk.powerFailsAtCall = member.disk.callCount + failure.call
            member.disk.tear = failure.tear
            if let failed = failure.failedCall {
                member.disk.failsAtCall = member.disk.callCount + failed
            }
        }
        for member in members { start(member) }
        scheduleFirstFaults()
        lockClients = (0..<scenario.work.lockClients).map {
            LockClient($0, in: self, random: root.forked(100 + UInt64($0)))
        }
        scheduleClients()
        installerActs()
    }

    /// Runs to the end, or to the first violation.
    public func run(listener: ((String) -> Void)? = nil) -> RunResult {
        trace.listener = listener
        trace.log(now, "seed \(seed): \(scenario.summary)")
        runUntil(scenario.faultMicroseconds)
        let diskCalls = members.map { $0.disk.callCount - $0.firstCall }
        let successor = restoredRun()
        finishUpgrades()
        heal()
        runUntil(recovery?.deadline ?? now)
        awaitDelayedFrames()
        awaitQuotaRetries()
        checkRecovery()
        finishScrubbing()
        beginQuiescence()
        runUntilQuiet()
        checkConvergence()
        checkDirectories()
        checkPreferredLeader()
        var result = RunResult(
            seed: seed, violation: violation, traceHash: trace.hash, events: eventCount,
            simulatedMicroseconds: now, counts: clients.oracle.counts,
            damagedMembers: members.count { $0.isDamaged }, diskCalls: diskCalls)
        if let successor, violation == nil { result.add(successor.run(listener: listener)) }
        return result
    }

    func runUntil(_ end: Microseconds) {
        while violation == nil, let next = queue.nextTime, next <= end {
            let (time, event) = queue.removeFirst()
            now = max(now, time)
            eventCount += 1
            trace.note(now)
            handle(event)
        }
        now = max(now, end)
    }

    func schedule(_ event: Event, in delay: Microseconds) {
        queue.schedule(event, at: now + delay)
    }

    func guarded(_ body: () throws(Violation) -> Void) {
        guard violation == nil else { return }
        do throws(Violation) {
            try body()
        } catch {
            violation = error
            trace.log(now, "VIOLATION \(error)")
        }
    }

    func report(_ check: String, _ detail: String) {
        guarded { () throws(Violation) in throw Violation(check, detail) }
    }

    func noteInTrace(_ word: UInt64) { trace.note(word) }
    func noteInTrace(_ bytes: [UInt8]) { trace.note(bytes) }
    func log(_ line: @autoclosure () -> String) { trace.log(now, line()) }
}
