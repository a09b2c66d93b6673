import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// Tracks whether the healed majority serves requests again in time.
struct RecoveryMonitor {
    enum Probe: CaseIterable {
        case read
        case write
    }
    /// The bytes that a probe's write adds to the store.
    static let writeBytes = Model.versionBytes + UInt64("probe".utf8.count)
    let start: Microseconds
    let deadline: Microseconds
    /// When a member last served a kind of probe for the first time.
    private(set) var servedAt: Microseconds = 0
    /// The extra time for each cause that delays a correct cluster.
    private let allowances: [(Exemption, Microseconds)]
    /// Each member's last index when the faults ended.
    var firstIndexes: [LogIndex] = []
    /// The members whose probe has committed, but did not fit into the quota.
    var retryingForQuota: Set<MemberID> = []
    /// The newest term in which a healed member has led, and its last configuration as the leader.
    var leadership: (term: Term, configuration: Configuration)?
    private var probes: [RequestID: (member: Int, kind: Probe)] = [:]
    private var served: [Int: Set<Probe>] = [:]
    /// The send time of each member's latest pending probe.
    private var lastSent: [Int: [Probe: Microseconds]] = [:]

    init(start: Microseconds, span: Microseconds, allowances: [(Exemption, Microseconds)]) {
        self.start = start
        self.allowances = allowances
        deadline = allowances.reduce(start + span) { $0 + $1.1 }
    }

    /// Counts the allowances without which the members would have been late.
    func countAllowances() {
        for (exemption, time) in allowances { exemption.applies(if: servedAt > deadline - time) }
    }

    func isProbe(_ request: RequestID) -> Bool { probes[request] != nil }

    mutating func sent(_ request: RequestID, _ kind: Probe, to member: Int, at time: Microseconds) {
        probes[request] = (member, kind)
        lastSent[member, default: [:]][kind] = time
    }

    /// Returns the send time of a member's pending probe, if there is one.
    func lastSent(_ kind: Probe, to member: Int) -> Microseconds? { lastSent[member]?[kind] }

    /// - Parameter rejections: The errors that a healthy member may return in this run.
    mutating func recordResponse(
        _ request: RequestID, _ result: Result<[UInt8], RequestFailure>, rejections: [EtcdError],
        now: Microseconds
    ) {
        guard let (member, kind) = probes.removeValue(forKey: request) else { return }
        lastSent[member]?[kind] = nil
        // An expected rejection also proves that the member serves.
        if case .failure(let failure) = result,
            !Exemption.rejectedProbe.applies(if: rejections.contains(failure.error))
        {
            return
        }
        if served[member, default: []].insert(kind).inserted { servedAt = now }
    }

    /// Returns the kinds of probes that a member has not served yet.
    func owed(by member: Int) -> [Probe] {
        Probe.allCases.filter { !(served[member]?.contains($0) ?? false) }
    }
}

extension RecoveryMonitor.Probe {
    func request(_ id: RequestID) -> ClientRequest {
        switch self {
        case .read: return ClientRequest(id: id, kind: .barrier, body: [])
        case .write:
            var put = PutRequest()
            put.key = Array("probe".utf8)[...]
            var body: [UInt8] = []
            put.encode(into: &body)
            return ClientRequest(id: id, kind: .put, body: body, principal: Clients.root)
        }
    }
}

/// The end of a run: a majority is healed permanently, and all other members stay broken.
extension SimulationRun {
    /// The number of election timeouts within which the majority must serve.
    static let recoveryElectionTimeouts: Microseconds = 10

    func heal() {
        guard violation == nil else { return }
        phase = .recovery
        // Check now, because leases and last wills are gone by the end of the run.
        if let process = leadingMember?.process {
            guarded { () throws(Violation) in try SnapshotRoundTrip.check(process.replica.view()) }
        }
        let timeout = scenario.settings.raft.electionTimeoutMicroseconds
        // Allow for slow clocks, and for a write that is still in progress on a stalled disk.
        let span = Self.recoveryElectionTimeouts * timeout
        let slack = span / 1_000_000 * scenario.machine.slowestPerMillion + 200_000
        healed = chooseMajority()
        if healed.contains(where: hasUncommittedRemoval) { Check.livenessAfterRemoval.decided() }
        recovery = RecoveryMonitor(
            start: now, span: span + slack,
            allowances: [
                (.timeForCatchUp, catchUpMicroseconds), (.timeForDiskSpace, diskSpaceMicroseconds),
                (.timeForVerdict, verdictMicroseconds),
                (.timeForLostForward, lostForwardMicroseconds),
            ])
        log("\(healed.map { "n\($0 + 1)" }) are healed; the rest stays broken")
        network.healAll()
        network.stopFaults()
        if scenario.isSteady { network.speedUp() }
        let reachable = healed + breakTheRest()
        for position in healed { repair(members[position]) }
        for (place, a) in reachable.enumerated() {
            for b in reachable[(place + 1)...] { connect(a, b) }
        }
        let indexes: [LogIndex] = members.map { $0.process?.replica.lastIndex ?? 0 }
        recovery?.firstIndexes = indexes
        noteHealedLeader()
        for position in healed { probe(members[position]) }
    }

    private func hasUncommittedRemoval(_ position: Int) -> Bool {
        guard let process = members[position].process else { return false }
        return !process.replica.configuration.contains(process.replica.id)
            && process.replica.configurationIndex > process.replica.commitIndex
    }

    /// The time that a leader with a full disk needs to detect free space, or to find a successor
    /// with free space if other disks are full too.
    private var diskSpaceMicroseconds: Microseconds {
        guard scenario.disk.fillsEveryMicroseconds > 0 else { return 0 }
        let timeout = scenario.settings.raft.electionTimeoutMicroseconds
        return 2 * scenario.settings.diskSpaceRetryMicroseconds + timeout * UInt64(members.count)
    }

    /// A forwarded write that a link loses without breaking, which TCP never does, holds its share
    /// of the write window until its deadline. That can block a tiny window completely.
    private var lostForwardMicroseconds: Microseconds {
        let isTiny: Bool =
            scenario.settings.scheduling.writeWindowWork < SchedulingSettings().writeWindowWork
        guard isTiny, let lost = healed.compactMap({ members[$0].process?.lastLostForward }).max()
        else { return 0 }
        let timeout: Microseconds = scenario.settings.requestTimeoutMicroseconds
        let slack: Microseconds = timeout / 1_000_000 * scenario.machine.slowestPerMillion
        return max(lost + timeout + slack, now) - now
    }

    /// The time needed to identify a corrupt member, during which no member may serve.
    private var verdictMicroseconds: Microseconds {
        members.contains(where: \.wasCorrupt) ? 5 * scenario.settings.reportMicroseconds : 0
    }

    /// The time that the most lagging member needs to catch up, at one entry per round trip.
    private var catchUpMicroseconds: Microseconds {
        // A member that has joined first needs a snapshot, which the leader may have to write.
        let start = scenario.genesis.position.index
        let ends = healed.compactMap { members[$0].process?.replica.lastIndex }
        let lag = max(ends.max() ?? 0, start) - max(ends.min() ?? 0, start)
        let beginning = ends.contains(0) ? 2 * scenario.disk.snapshotMicroseconds.upperBound : 0
        return lag * roundTripMicroseconds + beginning
    }

    private var roundTripMicroseconds: Microseconds {
        2 * (scenario.network.maxDelayMicroseconds + scenario.disk.delayMicroseconds.upperBound)
    }

    /// Whether a learner is behind although entries have kept arriving. Nothing waits for a
    /// learner, so writes can outrun a link that carries one entry at a time. It must still
    /// converge once they stop.
    private func isOutrun(_ member: Member, _ recovery: RecoveryMonitor) -> Bool {
        guard let process = member.process, process.replica.isBehind,
            !process.replica.configuration.voters.contains(member.id)
        else { return false }
        let first: LogIndex = max(
            recovery.firstIndexes[member.position], scenario.genesis.position.index)
        let steps: UInt64 = (recovery.deadline - recovery.start) / (4 * roundTripMicroseconds)
        return process.replica.lastIndex > first + steps
    }

    /// Chooses members that form a majority in every configuration that a healthy member might use.
    func chooseMajority() -> [Int] {
        // A member that is down may have a configuration that no other member has.
        for member in members where !member.isRunning { repair(member) }
        var configurations: [Configuration] = []
        for member in members where member.isRunning && !member.hasStaleDirectory {
            let configuration = member.process!.replica.configuration
            if !configurations.contains(configuration) { configurations.append(configuration) }
            // A staging member's promotion may already be approved, and the leader cannot know that
            // the member is about to fail.
            if case .promote(let id) = member.process!.replica.heldChange,
                !configuration.isVoter(id)
            {
                configurations.append(Configuration(voters: configuration.voters + [id]))
            }
        }
        let healthy = members.indices.filter { members[$0].isRunning && members[$0].isTrustworthy }
        // A new term would free the windows of lost writes anyway.
        var chosen: [Int] = healthy.filter {
            scenario.network.endsWithBrokenForwards && members[$0] === leadingMember
        }
        for position in random.shuffled(healthy) where !chosen.contains(position) {
            let isEnough = configurations.allSatisfy { configuration in
                let present = configuration.voters.count { chosen.contains(Int($0) - 1) }
                return configuration.voters.isEmpty || present >= configuration.quorumSize
            }
            if isEnough { break }
            chosen.append(position)
        }
        return chosen.sorted()
    }

    /// Breaks the members that were not healed, and returns those that stay reachable.
    private func breakTheRest() -> [Int] {
        withdrawCopies()
        var reachable: [Int] = []
        for member in members where !healed.contains(member.position) {
            // The simulator drops a corrupt member's snapshots, so it must not go on leading.
            if scenario.disk.fillsEveryMicroseconds > 0, faults.random.chance(500),
                !isStaging(member), !member.isCorrupt
            {
                // Its only fault is that its disk stays full.
                member.disk.capacity = member.disk.usedBytes
                member.pausedUntil = now
                schedule(.resume(member.position), in: 0)
                reachable.append(member.position)
                continue
            }
            switch random.index(4) {
            case 0: crash(member, losesPower: true)
            case 1:
                for other in members.indices where other != member.position {
                    network.cut(from: member.position, to: other)
                    network.cut(from: other, to: member.position)
                }
            case 2:
                // It can send but not receive, which is the most disruptive partition.
                for other in members.indices where other != member.position {
                    network.cut(from: other, to: member.position)
                }
            default: if member.isRunning { pause(member, until: .max) }
            }
        }
        return reachable
    }

    /// Whether a member is staging. It becomes a voter once it has caught up, and then the healed
    /// members may no longer be a majority.
    private func isStaging(_ member: Member) -> Bool {
        members.contains { other in
            other.process?.replica.status.members
                .contains { $0.id == member.id && $0.role == .staging } ?? false
        }
    }

    private func repair(_ member: Member) {
        member.disk.failuresPerMillion = 0
        member.disk.failsAtCall = .max
        member.disk.endPowerFailure()
        member.disk.isFull = false
        member.disk.capacity = .max
        member.pausedUntil = now
        schedule(.resume(member.position), in: 0)
        if member.condition == .down, !member.isDamaged { start(member) }
    }

    /// Sends a read and a write to a healed member until it has served both.
    func probe(_ member: Member) {
        guard phase == .recovery, let owed = recovery?.owed(by: member.position), !owed.isEmpty
        else { return }
        let timeout = scenario.settings.raft.electionTimeoutMicroseconds
        schedule(.probe(member.position), in: timeout / 5)
        guard let process = member.process, !process.replica.removedMemberIDs.contains(member.id),
            process.replica.configuration.contains(member.id)
        else { return }
        // Repeated probes can saturate a healthy cluster that replicates one entry per round trip.
        // A long backlog would then never shrink, and every write would time out behind it.
        let hasLongBacklog: Bool =
            catchUpMicroseconds > scenario.settings.requestTimeoutMicroseconds
        for kind in owed {
            if let sent = recovery?.lastSent(kind, to: member.position) {
                let addsToBacklog: Bool = kind == .write && hasLongBacklog
                if now < sent + timeout || addsToBacklog { continue }
            }
            let id = clients.newID()
            recovery?.sent(id, kind, to: member.position, at: now)
            deliver(.requests([kind.request(id)]), to: member)
        }
    }

    /// The errors that a healthy member may return: an exceeded quota, or overload if very few
    /// requests may wait.
    var expectedRejections: [EtcdError] {
        (clients.oracle.model.fitsQuota(for: RecoveryMonitor.writeBytes) ? [] : [.noSpace])
            + (scenario.settings.maxPendingRequests > 2
                * (scenario.work.sessions + lockClients.count)
                ? [] : [.tooManyRequests])
    }

    /// A broken leader's delayed heartbeats can arrive for seconds, and each postpones the election.
    /// If that has made the majority late, its time counts from the last of them.
    func awaitDelayedFrames() {
        guard let recovery else { return }
        let isLate: Bool =
            recovery.leadership == nil
            || healed.contains { position in
                isServing(members[position]) && !recovery.owed(by: position).isEmpty
                    && !isOutrun(members[position], recovery)
            }
        let last: Microseconds =
            network.lastDelayedArrival.filter { !healed.contains($0.key) }.values.max() ?? 0
        if Exemption.timeForDelayedFrames.applies(if: isLate && last > recovery.start) {
            runUntil(last + (recovery.deadline - recovery.start))
        }
    }

    /// Notes a committed probe that the quota is about to reject.
    func noteQuotaRejection(of entry: [UInt8]) {
        guard phase == .recovery,
            !clients.oracle.model.fitsQuota(for: RecoveryMonitor.writeBytes),
            let envelope = try? Envelope(decoding: entry), envelope.kind == .put,
            envelope.body.elementsEqual(RecoveryMonitor.Probe.write.request(0).body)
        else { return }
        recovery?.retryingForQuota.insert(envelope.origin.member)
    }

    /// A write that the quota rejects is retried after each compaction, until it times out.
    /// In a nearly full store, other writes can repeatedly take the freed space first.
    func awaitQuotaRetries() {
        guard let recovery else { return }
        let isRetrying: Bool = healed.contains { position in
            recovery.owed(by: position) == [.write]
                && recovery.retryingForQuota.contains(members[position].id)
        }
        if Exemption.timeForQuotaRetries.applies(if: isRetrying) {
            runUntil(max(now, recovery.start + scenario.settings.requestTimeoutMicroseconds))
        }
    }

    /// Checks that a healed member has led, and that every member of its configuration has served.
    /// It need not lead at this moment, because a leader hands over to a preferred member.
    func checkRecovery() {
        guard let recovery else { return }
        guarded { () throws(Violation) in
            guard recovery.leadership != nil else {
                throw Violation("Liveness", "no healed member has led: \(summaryOfHealed)")
            }
            Check.liveness.decided()
            recovery.countAllowances()
            for position in healed where isServing(members[position]) {
                let owed = recovery.owed(by: position)
                guard
                    owed.isEmpty
                        || Exemption.saturatedLink.applies(
                            if: isOutrun(members[position], recovery))
                else {
                    throw Violation(
                        "Liveness", "n\(position + 1) did not serve \(owed): \(summaryOfHealed)")
                }
            }
        }
    }

    func noteHealedLeader() {
        guard let process = healedLeader?.process,
            process.replica.term >= recovery?.leadership?.term ?? 0
        else { return }
        recovery?.leadership = (process.replica.term, process.replica.configuration)
    }

    /// Whether a healed member is in the configuration of the last healed leader.
    func isServing(_ member: Member) -> Bool {
        recovery?.leadership?.configuration.contains(member.id) ?? false
    }

    /// The leader among the healed members, or among those whose disk is full but still has a
    /// segment to write to.
    var healedLeader: Member? {
        members.filter { healed.contains($0.position) || $0.disk.capacity < .max }
            .filter { $0.process?.replica.isLeader ?? false }
            .max { $0.process!.replica.term < $1.process!.replica.term }
    }

    private var summaryOfHealed: String {
        healed.map { position in
            guard let process = members[position].process else {
                return "n\(position + 1) \(members[position].condition)"
            }
            return """
                n\(position + 1) \(process.replica.role) term \(process.replica.term) last \
                \(process.replica.lastIndex) commit \(process.replica.commitIndex) voters \
                \(process.replica.configuration.voters)
                """
        }.joined(separator: "; ")
    }

    // MARK: - Quiescence

    func beginQuiescence() {
        phase = .quiet
        quietStart = now
        // A new leader resets leases with the same TTL to the same expiry time.
        if random.chance(300), let leader = healedLeader {
            deliver(.transferLeadership(to: nil), to: leader)
        }
        for position in clients.watchers.indices {
            let watcher = clients.watchers[position]
            if watcher.isOpen, watcher.isPaused, healed.contains(watcher.member) {
                clients.watchers[position].isPaused = false
                deliver(.watchResumed(watcher.stream), to: members[watcher.member])
            }
        }
    }

    /// The time by which all leases must have expired, all requests must have completed, and all
    /// messages must have arrived.
    var quietEnd: Microseconds {
        let timeout = scenario.settings.raft.electionTimeoutMicroseconds
        // A TTL starts when the leader applies the grant, which a slow job delays.
        let leases = clients.oracle.leases.lastEnd(latestStart: max(newestLeadership, slowJobsEnd))
        let calls = quietStart + clientTimeoutMicroseconds
        // A new leader extends leases by an election timeout.
        return max(leases, calls) + 2 * timeout + 1_000_000
    }

    /// Runs until no work is outstanding. Requests in flight may still grant leases, and the leader
    /// may still change.
    func runUntilQuiet() {
        while violation == nil, quietEnd > now { runUntil(quietEnd) }
        // The last lease expiry still has to reach all members.
        let pause = 2 * scenario.settings.raft.electionTimeoutMicroseconds + 1_000_000
        let eventsBefore: Int = watchEventCount
        runUntil(now + pause)
        // The leader may compact at any time, until the last change is older than the retention
        // period.
        for _ in 0..<20 where !hasEverybodyApplied { runUntil(now + pause) }
        awaitLaggingWatches(since: eventsBefore, pause: pause)
    }

    /// With shrunken work limits, a lagging watch can get as little as one change per step. It gets
    /// more time while its events keep arriving, but not for ever.
    ///
    /// - Parameter count: The `watchEventCount` one pause ago.
    private func awaitLaggingWatches(since count: Int, pause: Microseconds) {
        var previous: Int = count
        for _ in 0..<20 {
            let isProgressing: Bool = isWatchCatchingUp && watchEventCount > previous
            guard Exemption.timeForLaggingWatch.applies(if: isProgressing) else { return }
            previous = watchEventCount
            runUntil(now + pause)
        }
        if isWatchCatchingUp { report("Convergence", "a lagging watch never catches up") }
    }

    /// Whether a healed member still has work scheduled for its lagging watches.
    private var isWatchCatchingUp: Bool {
        violation == nil
            && healed.contains { members[$0].process?.replica.isCatchingUpWatches ?? false }
    }

    private var hasEverybodyApplied: Bool {
        healed.map { members[$0] }.filter(isServing).allSatisfy {
            $0.process.map { $0.replica.appliedIndex == committedHistory.last.index } ?? true
        }
    }

    func checkConvergence() {
        guarded { () throws(Violation) in
            let living = clients.oracle.leases.live
            guard
                living.isEmpty
                    || Exemption.noExpiryWithClockJumps.applies(if: scenario.machine.jumps)
            else {
                throw Violation("LeaseOracle", "leases \(living) never expire: \(summaryOfHealed)")
            }
            let serving = healed.map { members[$0] }.filter(isServing)
            var states: [[UInt8]] = []
            for member in serving {
                guard let process = member.process else { continue }
                guard process.replica.appliedIndex == committedHistory.last.index else {
                    throw Violation(
                        "Convergence",
                        """
                        n\(member.id) applied \(process.replica.appliedIndex), but the commit index is \
                        \(committedHistory.last.index): \(summaryOfHealed)
                        """)
                }
                guard process.replica.pendingRequestCount == 0 else {
                    throw Violation(
                        "RequestCompletion",
                        """
                        \(process.replica.pendingRequestCount) requests are still pending at \
                        n\(member.id)
                        """
                    )
                }
                guard process.replica.hasAnnouncedItself else {
                    throw Violation("Convergence", "n\(member.id) never published its client URLs")
                }
                states.append(process.replica.stateBytes())
            }
            if states.count > 1 { Check.convergence.decided() }
            guard states.allSatisfy({ $0 == states[0] }) else {
                throw Violation("Convergence", "healed members hold different states")
            }
            for watcher in clients.watchers
            where watcher.isOpen && serving.contains(where: { $0.position == watcher.member }) {
                try watcher.oracle.checkComplete(clients.oracle.model, clients.oracle.users)
            }
        }
        searchForOrder()
    }

    private func searchForOrder() {
        for key in clients.history.operations.keys.sorted(by: { $0.lexicographicallyPrecedes($1) })
        {
            guarded { () throws(Violation) in
                var search = OrderSearch(clients.history.operations[key]!)
                let verdict: OrderSearch.Verdict = search.run()
                if Exemption.undecidedOrderSearch.applies(if: verdict == .undecided) { return }
                Check.orderSearch.decided()
                guard verdict == .linearizable else {
                    throw Violation(
                        "OrderSearch",
                        """
                        the history of key \(String(decoding: key, as: UTF8.self)) is not \
                        linearizable
                        """
                    )
                }
            }
        }
    }
}

extension Member.Condition {
    var isHalted: Bool {
        switch self {
        case .halted: true
        case .running, .down: false
        }
    }
}
