import DurableLog
import EtcdWire
import KVCore
import RaftCore
import Replica

/// One simulation run: a cluster, its clients and its faults, all derived from one seed.
///
/// A run has three phases. First, faults are injected. Then a random majority is healed permanently
/// while the rest stays broken, and it must serve again within ten election timeouts. Finally,
/// clients stop, every lease must expire, and all healed members must converge to the same state.
public final class SimulationRun {
    enum Event {
        case timer(member: Int, boot: UInt64)
        case frame(from: Int, to: Int, connection: UInt64, bytes: [UInt8])
        case link(member: Int, boot: UInt64, LinkEvent)
        case reconnect(Int, Int)
        case reset(Int, Int)
        case cut(from: Int, to: Int, duration: Microseconds)
        case disk(member: Int, boot: UInt64, lane: Int)
        case snapshot(member: Int, boot: UInt64)
        case storeJob(member: Int, boot: UInt64, StoreJob)
        case range(member: Int, boot: UInt64, RequestID)
        case transfer(from: Int, boot: UInt64, to: Int, file: String, term: Term)
        case session(Int)
        case giveUp(session: Int, call: SimulatedRequestID)
        case watcher(Int)
        /// Delivers the frames that were held back for a member.
        case release(to: Int)
        case fault(FaultKind)
        case targetedFault(TargetedFault.Action, member: Int, boot: UInt64)
        case burst(at: Int)
        case deposedSought
        case membershipChange
        case healLink(from: Int, to: Int)
        case diskSpaceFreed(member: Int)
        case resync(member: Int)
        case start(member: Int)
        case resume(Int)
        case probe(Int)
        case installer
        case pressureEnds(member: Int, boot: UInt64, client: ClientID?)
        /// A write is submitted again, after its validation or a change of its rule.
        case resubmit(ClientRequest, member: Int)
    }
    enum LinkEvent {
        case connected(to: Int)
        case disconnected(from: Int)
        case processGone(Int)
    }
    enum Phase {
        case faults
        case recovery
        case quiet
    }

    let seed: UInt64
    let scenario: Scenario
    static let clusterID: UInt64 = 99
    /// The initial membership.
    private let initialMembership: MembershipRecord
    private var trace = Trace()
    private(set) var now: Microseconds = 1_000
    var queue = EventQueue<Event>()
    var members: [Member] = []
    var network: SimulatedNetwork
    var clients: Clients
    var faults: Faults
    var phase = Phase.faults
    lazy var installer = Installer(scenario)
    /// Each member's configuration when it was last checked.
    private(set) var configurations: [MemberID: Configuration] = [:]
    /// The positions of the permanently healed members.
    var healed: [Int] = []
    var recovery: RecoveryMonitor?
    var quietStart: Microseconds = 0
    /// When a member last became leader.
    var newestLeadership: Microseconds = 0
    private(set) var violation: Violation?
    /// The number of events handled so far.
    public private(set) var eventCount = 0

    var random: RandomStream
    private var diskRandom: RandomStream
    private var clockRandom: RandomStream
    var rangeRandom: RandomStream

    // The checks.
    private var electionSafety = ElectionSafety()
    private var voteDurability = VoteDurability()
    private var monotonicity = Monotonicity()
    private(set) var committedHistory: CommittedHistory
    private var leaderCompleteness = LeaderCompleteness()
    private var logMatching: LogMatching
    private let oneConfigurationChange = OneConfigurationChange()
    private var stateAgreement = StateAgreement()
    private let quorumDurability = QuorumDurability()
    private var matchIndexAccuracy = MatchIndexAccuracy()
    private var termOrigin: TermOrigin
    private var electionQuorum = ElectionQuorum()
    private var currentTermCommit = CurrentTermCommit()
    private var configurationConsistency = ConfigurationConsistency()
    private var durableIndexAccuracy = DurableIndexAccuracy()
    private var timestampMonotonicity = TimestampMonotonicity()
    private var acknowledgementRetention = AcknowledgementRetention()
    var leaderStepDown: LeaderStepDown
    var preferredTransfers: PreferredTransfers
    /// The responses that are held back, by receiver.
    var heldFrames: [Int: [Event]] = [:]
    var powerProbe: PowerProbe
    var faultTrigger: FaultTrigger
    /// The bytes of every entry written to any disk, by index. An index has one entry per term.
    private var writtenEntries: [[(term: Term, bytes: [UInt8])]] = []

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
        scheduleClients()
        installerActs()
    }

    // MARK: - Time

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
        checkRecovery()
        beginQuiescence()
        runUntilQuiet()
        checkConvergence()
        checkPreferredLeader()
        var result = RunResult(
            seed: seed, violation: violation, traceHash: trace.hash, events: eventCount,
            simulatedMicroseconds: now, counts: clients.oracle.counts,
            damagedMembers: members.count { $0.isDamaged }, diskCalls: diskCalls)
        if let successor, violation == nil { result.add(successor.run(listener: listener)) }
        if scenario.endsInDisaster, result.violation == nil {
            result.add(RestoreRun(seed: seed).run(listener: listener))
        }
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

    private func handle(_ event: Event) {
        switch event {
        case .timer(let position, let boot): timerFired(members[position], boot: boot, event)
        case .frame(let from, let to, let connection, let bytes):
            arrived(bytes, from: from, to: to, connection: connection, event)
        case .link(let position, let boot, let news): linkChanged(news, position, boot: boot, event)
        case .reconnect(let a, let b): connect(a, b)
        case .cut(let from, let to, let duration):
            if phase == .faults { cut([from], from: [to], bothWays: false, for: duration) }
        case .reset(let a, let b): if phase == .faults { reset(a, b) }
        case .disk(let position, let boot, let lane):
            diskFinished(members[position], boot: boot, lane: lane, event)
        case .snapshot(let position, let boot):
            snapshotFinished(members[position], boot: boot, event)
        case .storeJob(let position, let boot, let job):
            let member = members[position]
            guard member.boot == boot, member.isRunning, !deferIfPaused(event, member) else {
                return
            }
            if let finished = job.run() { deliver(finished, to: member) }
        case .range(let position, let boot, let request):
            continueRange(request, members[position], boot: boot, event)
        case .transfer(let from, let boot, let to, let file, let term):
            transfer(file, term: term, from: members[from], boot: boot, to: members[to], event)
        case .session(let session): sessionActs(session)
        case .giveUp(let session, let call): sessionGivesUp(session, call)
        case .watcher(let watcher): watcherActs(watcher)
        case .release(let position): releaseFrames(to: position)
        case .fault(let kind): inject(kind)
        case .targetedFault(let action, let position, let boot):
            if members[position].boot == boot { perform(action, on: members[position]) }
        case .burst(let position): sendBurst(members[position], share: 1)
        case .deposedSought: seekDeposed()
        case .membershipChange: if phase == .faults { changeMembership() }
        case .installer: installerActs()
        case .resubmit(let request, let position):
            if clients.requests[request.id] != nil {
                deliver(.requests([request]), to: members[position])
            }
        case .pressureEnds(let position, let boot, let client):
            if members[position].boot == boot { relieve(members[position], client: client) }
        case .healLink(let from, let to): healLink(from: from, to: to)
        case .diskSpaceFreed(let position): freeDiskSpace(members[position])
        case .resync(let position): resyncIfAlarmed(members[position])
        case .start(let position): restart(members[position])
        case .resume(let position): resume(members[position])
        case .probe(let position): probe(members[position])
        }
    }

    /// Defers an event until a paused process resumes. Returns whether the event was deferred.
    func deferIfPaused(_ event: Event, _ member: Member) -> Bool {
        guard member.pausedUntil > now else { return false }
        member.deferredEvents.append(event)
        return true
    }

    func pause(_ member: Member, until end: Microseconds) {
        withdrawCopies()
        member.pausedUntil = max(member.pausedUntil, end)
        if end < .max { queue.schedule(.resume(member.position), at: end) }
    }

    /// Ends a pause and delivers all deferred events at once.
    private func resume(_ member: Member) {
        guard member.pausedUntil <= now else { return }
        let waiting = member.deferredEvents
        member.deferredEvents.removeAll()
        for event in waiting { queue.schedule(event, at: now) }
    }

    // MARK: - Members

    /// Creates the data directory of a new member, whose ID is its position counted from 1.
    ///
    /// - Parameter cluster: The membership of the cluster that it joins, or nil if it is an initial
    ///   member.
    @discardableResult
    func addMember(joining cluster: MembershipRecord? = nil) -> Member {
        let position = members.count
        let identity = DirectoryIdentity(
            clusterID: Self.clusterID, memberID: MemberID(position + 1),
            directoryID: DirectoryID(high: seed, low: UInt64(position)))
        var disk = SimulatedDisk(random: diskRandom.forked(UInt64(position)))
        do throws(LogError) {
            if let cluster {
                try RecoveredReplica.initialize(
                    &disk, identity: identity, membership: cluster, isJoining: true,
                    settings: scenario.settings.log)
            } else {
                try scenario.genesis.write(
                    to: &disk, identity: identity, membership: initialMembership,
                    settings: scenario.settings.log)
            }
        } catch {
            preconditionFailure("initializing a directory on a healthy disk must succeed: \(error)")
        }
        let drift = Int64(scenario.machine.driftPerMillion)
        let rate = drift == 0 ? 0 : Int64(clockRandom.draw(0...Int(2 * drift))) - drift
        let member = Member(
            position: position, identity: identity, disk: disk,
            clock: SimulatedClock(partsPerMillion: rate, now: now),
            durableState: DurableStateModel(
                start: cluster == nil ? scenario.genesis.position : .joining))
        member.disk.failuresPerMillion = scenario.disk.failuresPerMillion
        if scenario.machine.upgradeEveryMicroseconds > 0 {
            // Only the newer release can join a cluster.
            if cluster == nil { member.clusterVersion = scenario.machine.olderClusterVersion }
            member.wallAheadMicroseconds = faults.random.draw(0...100_000_000)
        }
        members.append(member)
        return member
    }

    /// Starts a process on a member's directory.
    func start(_ member: Member) {
        precondition(!member.isRunning)
        member.boot += 1
        var recovered: RecoveredReplica
        do throws(LogError) {
            recovered = try RecoveredReplica.open(
                &member.disk, identity: member.identity, limits: scenario.settings.store,
                pieces: scenario.settings.snapshotChunkSizes)
            try recovered.begin(boot: member.start, on: &member.disk)
        } catch {
            if member.disk.hasLostPower {
                losePowerWhileStarting(member)
            } else {
                couldNotStart(member, error)
            }
            return
        }
        guarded { () throws(Violation) in
            guard !member.hasStaleDirectory else { return }
            try checkRecovered(
                recovered, of: member, account: &member.durableState,
                afterPowerLoss: member.lostPower)
        }
        if powerProbe.isDueAfterStart() { probePower(of: member) }
        guard violation == nil else { return }
        member.condition = .running
        member.highestVersionEver = max(member.highestVersionEver, member.clusterVersion)
        member.wakesAt = .max
        preferredTransfers.started(member.id)
        let torn = recovered.tornTail.map { ", truncated a torn tail in \($0)" } ?? ""
        let count = recovered.entryCount
        member.process = Member.Process(
            Replica(
                recovered: recovered, settings: settings(of: member),
                attributes: MemberAttributes(
                    id: member.id, name: "n\(member.id)", clientURLs: ["http://c\(member.id)"],
                    directoryID: Array(repeating: UInt8(member.position), count: 16)),
                boot: member.start, seed: random.next(),
                now: member.clock.local(at: now), valueChecks: member.validator.checks),
            maxSortedKeys: scenario.maxSortedKeys)
        trace.log(now, "n\(member.id) starts with \(count) entries\(torn)")
        deliver(wallClock(of: member), to: member)
        deliver(.start, to: member)
        for peer in members where peer !== member {
            // Connect within less than an election timeout on the fastest clock.
            let pause = faults.random.chance(500) ? 0 : faults.random.draw(UInt64(0)...50_000)
            schedule(.reconnect(member.position, peer.position), in: pause)
            // A running machine whose process is gone refuses the connection.
            if !peer.isRunning, !peer.lostPower,
                network.canConnect(member.position, peer.position)
            {
                notify(member, .processGone(peer.position))
            }
        }
    }

    /// Checks that a recovered directory has every vote and entry that the member has acknowledged.
    func checkRecovered(
        _ recovered: RecoveredReplica, of member: Member, account: inout DurableStateModel,
        afterPowerLoss: Bool
    ) throws(Violation) {
        let positions = recovered.logPositions
        let vote = recovered.recordedVote
        try account.recovered(
            DurableStateModel.Log(
                vote: vote, base: positions[0], positions: Array(positions.dropFirst())),
            member: member.id, afterPowerLoss: afterPowerLoss)
        try voteDurability.observeRecovery(
            of: member.id, term: vote.term, vote: vote.vote == 0 ? nil : vote.vote)
        try committedHistory.observeRecovery(
            of: member.id, commitIndex: recovered.recordedCommitIndex, positions: positions)
        try configurationConsistency.observe(
            recovered.configuration, at: positions.last!, of: member.id)
    }

    private func losePowerWhileStarting(_ member: Member) {
        log("n\(member.id) loses power while it starts")
        member.disk.crash()
        member.lostPower = true
        schedule(.start(member: member.position), in: Self.repairMicroseconds)
    }

    /// Handles a planned power failure in the middle of a disk call, and schedules the restart.
    func losePower(_ member: Member) {
        crash(member, losesPower: true)
        schedule(.start(member: member.position), in: Self.repairMicroseconds)
    }

    private static let repairMicroseconds: Microseconds = 100_000

    private func couldNotStart(_ member: Member, _ error: LogError) {
        trace.log(now, "n\(member.id) fails to start: \(error)")
        if case .disk = error {
            // A disk call failed, but the directory may be intact, so restart the member.
            schedule(.start(member: member.position), in: random.draw(UInt64(50_000)...1_000_000))
            return
        }
        member.condition = .halted("\(error)")
        guarded { () throws(Violation) in
            guard member.isDamaged else {
                throw Violation(
                    "NoFalseAlarms", "\(member.id) rejects an intact directory: \(error)")
            }
        }
    }

    /// Ends a member's process immediately.
    ///
    /// - Parameter losesPower: Whether unsynced data may be lost too.
    func crash(_ member: Member, losesPower: Bool) {
        withdrawCopies()
        guard member.isRunning else { return }
        trace.log(now, "n\(member.id) \(losesPower ? "loses power" : "is killed")")
        finishHalfway(member)
        member.process = nil
        member.condition = .down
        member.pausedUntil = 0
        for event in member.deferredEvents {
            // Let the sender of a deferred snapshot see the transfer fail.
            if case .transfer(_, _, member.position, _, _) = event { schedule(event, in: 0) }
        }
        member.deferredEvents.removeAll()
        member.lanes = [[], [], []]
        member.snapshotJob = nil
        member.lostPower = losesPower
        if losesPower { member.disk.crash() }
        clients.memberLost(member.position)
        for peer in members where peer !== member {
            guard network.disconnect(member.position, peer.position), peer.isRunning else {
                continue
            }
            // A power failure may close no connections, whereas a killed process closes them all.
            if losesPower, random.chance(500) { continue }
            notify(peer, .disconnected(from: member.position))
            if !losesPower { notify(peer, .processGone(member.position)) }
        }
    }

    private func notify(_ member: Member, _ news: LinkEvent) {
        schedule(
            .link(member: member.position, boot: member.boot, news), in: network.delay())
    }

    /// Partially completes the disk operations that are in flight when a process ends.
    private func finishHalfway(_ member: Member) {
        let planned = (
            call: member.disk.hasLostPower ? Int.max : member.disk.powerFailsAtCall,
            tear: member.disk.tear
        )
        for lane in member.lanes.indices {
            guard let operation = member.lanes[lane].first else { continue }
            let count = random.index(operation.steps.count + 1)
            _ = perform(operation, steps: count, on: member)
        }
        if let job = member.snapshotJob, random.chance(500) {
            var copy = member.disk
            _ = job.run(on: &copy)
            let calls = copy.callCount - member.disk.callCount
            // The job's last call makes the snapshot's name durable.
            let last = random.chance(300) ? calls - 1 : 1 + random.index(calls)
            member.disk.powerFailsAtCall = member.disk.callCount + last
            member.disk.tear.eighths = random.index(9)
            _ = job.run(on: &member.disk)
        }
        member.disk.endPowerFailure()
        member.disk.powerFailsAtCall = planned.call
        member.disk.tear = planned.tear
    }

    func restart(_ member: Member) {
        guard member.condition == .down, phase == .faults || healed.contains(member.position)
        else { return }
        start(member)
        withdrawCopies(unknownTo: member)
        if phase == .faults { rollBackDirectory(beside: member) }
    }

    // MARK: - Event delivery

    func deliver(_ event: consuming ReplicaEvent, to member: Member) {
        guard let process = member.process, violation == nil else { return }
        var effects: [ReplicaEffect] = []
        if scenario.work.hasRules, case .requests = event {
            member.validator.load(process.replica.storedValidationRules())
        }
        let isTimer = if case .timer = event { true } else { false }
        process.replica.handle(event, now: member.clock.local(at: now), into: &effects)
        if !member.hasStaleDirectory { observe(process.replica, isSpoiled: member.isCorrupt) }
        if isTimer {
            guarded { () throws(Violation) in
                try leaderStepDown.observeTimer(of: process.replica, now: now)
            }
        }
        injectTargetedFaults(on: member)
        for effect in effects where member.process === process {
            execute(effect, of: member)
        }
        guard member.process === process else { return }
        let deadline = member.clock.time(ofLocal: process.replica.nextDeadline)
        if deadline < member.wakesAt {
            member.wakesAt = max(now, deadline)
            queue.schedule(
                .timer(member: member.position, boot: member.boot), at: member.wakesAt)
        }
    }

    private func timerFired(_ member: Member, boot: UInt64, _ event: Event) {
        guard member.boot == boot, let process = member.process, member.wakesAt <= now else {
            return
        }
        if deferIfPaused(event, member) { return }
        member.wakesAt = .max
        if member.clock.local(at: now) >= process.replica.nextDeadline {
            deliver(.timer, to: member)
        } else {
            let deadline = member.clock.time(ofLocal: process.replica.nextDeadline)
            guard deadline < .max else { return }
            member.wakesAt = deadline
            queue.schedule(.timer(member: member.position, boot: boot), at: deadline)
        }
    }

    /// Checks all invariants after a member has handled an event.
    private func observe(_ replica: borrowing Replica, isSpoiled: Bool) {
        guard violation == nil else { return }
        // One event can commit an entry and then change the configuration, so keep the previous
        // one.
        let before = configurations.updateValue(replica.configuration, forKey: replica.id)
        do throws(Violation) {
            try monotonicity.observe(replica)
            try electionSafety.observe(replica)
            try logMatching.observe(replica)
            let committed = try committedHistory.observe(replica)
            for place in committed {
                let position = committedHistory.positions[place]
                try quorumDurability.observe(
                    committed: position,
                    by: [replica.configuration, before ?? replica.configuration],
                    durableLogs: durableLog(of:))
                let bytes = try entryBytes(position)
                let earlierVersion: UInt32 = clients.oracle.model.clusterVersion
                try clients.oracle.committed(bytes, at: position, now: now)
                guard let envelope = try? Envelope(decoding: bytes) else { continue }
                try timestampMonotonicity.observe(envelope, at: position)
                if envelope.kind == .clusterVersion,
                    let rules = ClusterVersionRecord.decode(envelope.body),
                    rules.clusterVersion > earlierVersion
                {
                    try checkUpgraded(replica.configuration.members, rules)
                }
                if envelope.kind == .purge { try purgeCommitted(envelope) }
                if envelope.kind == .leaseCheckpoint {
                    injectTargetedFaults(at: .checkpointsLeases, on: leadingMember)
                }
            }
            try leaderCompleteness.observe(replica, history: committedHistory)
            try oneConfigurationChange.observe(replica, history: committedHistory)
            if !isSpoiled { try stateAgreement.observe(replica) }
            try matchIndexAccuracy.observe(replica, durableLogs: durableLog(of:))
            try termOrigin.observe(replica)
            try electionQuorum.observe(replica)
            try currentTermCommit.observe(replica)
            try configurationConsistency.observe(replica)
            try durableIndexAccuracy.observe(replica, durableLogs: durableLog(of:))
            try acknowledgementRetention.observe(replica)
        } catch {
            guarded { () throws(Violation) in throw error }
        }
    }

    private func durableLog(of member: MemberID) -> DurableStateModel.Log? {
        Int(member) <= members.count ? members[Int(member) - 1].durableState.synced : nil
    }

    func entryBytes(_ position: LogPosition) throws(Violation) -> [UInt8] {
        let place = Int(position.index - scenario.genesis.position.index)
        guard place < writtenEntries.count,
            let written = writtenEntries[place].first(where: { $0.term == position.term })
        else {
            throw Violation("Oracle", "entry \(position.label) is committed but on no disk")
        }
        return written.bytes
    }

    func noteWritten(_ entry: LogEntry) {
        let place = Int(entry.index - scenario.genesis.position.index)
        while writtenEntries.count <= place { writtenEntries.append([]) }
        if !writtenEntries[place].contains(where: { $0.term == entry.term }) {
            writtenEntries[place].append((entry.term, entry.bytes))
        }
    }

    /// Passes a sent vote or acknowledgement to the checks.
    func observe(_ message: Message) {
        guarded { () throws(Violation) in try voteDurability.observe(message) }
        electionQuorum.observe(message)
        acknowledgementRetention.observe(message)
    }

    func noteInTrace(_ word: UInt64) { trace.note(word) }
    func noteInTrace(_ bytes: [UInt8]) { trace.note(bytes) }
    func log(_ line: @autoclosure () -> String) { trace.log(now, line()) }
}

/// The outcome and statistics of a simulation run.
public struct RunResult: Sendable {
    /// The seed of the run.
    public var seed: UInt64
    /// The first violation, or nil if all invariants held.
    public var violation: Violation?
    /// The hash of all events, which is the same for a seed on every machine.
    public var traceHash: UInt64
    /// The number of events handled.
    public var events: Int
    /// The simulated duration of the run.
    public var simulatedMicroseconds: Microseconds
    /// The number of requests and entries that the oracle checked.
    public var counts: Oracle.Counts
    /// The number of members whose disks were permanently corrupted.
    public var damagedMembers: Int
    /// The number of disk calls of each member during the fault phase.
    public var diskCalls: [Int]

    /// Adds the result of a follow-up run.
    mutating func add(_ next: RunResult) {
        violation = next.violation
        traceHash ^= next.traceHash
        events += next.events
        simulatedMicroseconds += next.simulatedMicroseconds
        counts.add(next.counts)
    }
}

extension Scenario {
    /// The scenario's main parameters, on one line.
    public var summary: String {
        """
        \(members) members, election timeout \
        \(settings.raft.electionTimeoutMicroseconds / 1_000) ms, delay up to \
        \(network.maxDelayMicroseconds / 1_000) ms, loss \(network.lossPermille)‰, \
        \(network.keepsOrder ? "ordered" : "unordered") links, crashes every \
        \(machine.crashEveryMicroseconds / 1_000) ms, disk failures \
        \(disk.failuresPerMillion) ppm, drift \(machine.driftPerMillion) ppm
        """
    }
}
