import MartletRaftCore
import MartletReplica

/// A fault that is injected when a member reaches a vulnerable state. Each could happen by chance
/// in one run in a thousand; targeting makes it happen in one in ten.
struct TargetedFault: Sendable {
    /// A vulnerable state that triggers a fault.
    enum Trigger: Sendable {
        /// A leader has appended a membership change that no other member has yet.
        case changesMembership
        /// A member has become the leader.
        case becomesLeader
        /// A member has truncated its log.
        case truncates
        /// A leader has sent `timeoutNow` to transfer its leadership.
        case transfersLeadership
        /// A lease checkpoint has committed.
        case checkpointsLeases
        /// A member has a snapshot of entries that others have committed but its own log has not
        /// synced.
        case outrunsItsLog
        /// A leader starts to send a snapshot.
        case sendsSnapshot
        /// A member is about to rename a snapshot that it has written.
        case renamesSnapshot
        /// A member has written the first batch of a segment, and is about to sync it.
        case beginsSegment
    }
    /// The fault that is injected into the member.
    enum Action: Sendable {
        /// The member is partitioned from all others.
        case cutOff
        /// The member is partitioned while clients send it requests.
        case cutOffWithCallers
        /// The member and one peer are partitioned from the rest.
        case cutOffWithCompanion
        /// The member is partitioned, and its log stalls until after it is reachable again.
        case stalledAndCutOff
        /// The member is partitioned from the voters, but not from the learners.
        case leftWithLearners
        /// The member is killed or loses power shortly afterwards.
        case crash
        /// An operator requests a membership change.
        case changeMembership
        /// The member receives a request to transfer its leadership.
        case transferLeadership
        /// The member's `timeoutNow` message arrives late, and nothing else from it arrives until
        /// then.
        case delayTimeoutNow
        /// The member is killed, and loses power just after restarting.
        case killedThenLosesPower
        /// The last snapshot that the member received arrives again, because the sender missed the
        /// acknowledgement.
        case resendSnapshot
        /// A sync fails, and none of its data becomes durable.
        case syncFails
        /// Every sync of the segment fails, so rewritten data is lost too. Power fails once the
        /// member has moved to the next segment.
        case syncsKeepFailing
        /// The member loses power immediately.
        case losesPower
        /// The member's data directory is rolled back to an older copy.
        case rollBackDirectory
    }
    var trigger: Trigger
    var action: Action

    static let all = [
        TargetedFault(trigger: .changesMembership, action: .cutOff),
        TargetedFault(trigger: .changesMembership, action: .crash),
        TargetedFault(trigger: .becomesLeader, action: .changeMembership),
        TargetedFault(trigger: .becomesLeader, action: .cutOffWithCallers),
        TargetedFault(trigger: .becomesLeader, action: .cutOff),
        TargetedFault(trigger: .truncates, action: .crash),
        TargetedFault(trigger: .transfersLeadership, action: .cutOffWithCompanion),
        TargetedFault(trigger: .transfersLeadership, action: .delayTimeoutNow),
    ]
    /// The faults that interrupt a disk between two consistent states.
    static let diskFaults = [
        TargetedFault(trigger: .outrunsItsLog, action: .killedThenLosesPower),
        TargetedFault(trigger: .outrunsItsLog, action: .resendSnapshot),
        TargetedFault(trigger: .outrunsItsLog, action: .crash),
        TargetedFault(trigger: .renamesSnapshot, action: .killedThenLosesPower),
        TargetedFault(trigger: .beginsSegment, action: .syncFails),
        TargetedFault(trigger: .beginsSegment, action: .syncsKeepFailing),
    ]
}

/// Detects the vulnerable states of all members and selects the faults to inject.
struct FaultTrigger {
    private struct Seen {
        var boot: UInt64 = 0
        var isLeader = false
        var term: Term = 0
        var last: LogIndex = 0
        var configuration: LogIndex = 0
        var snapshot: LogIndex = 0
    }
    private var seen: [MemberID: Seen] = [:]
    /// No fault is injected before this time.
    private var pausedUntil: Microseconds = 0
    private let pause: Microseconds
    private let faults: [TargetedFault]
    var random: RandomStream

    init(scenario: Scenario, random: RandomStream) {
        faults = scenario.targetedFaults
        pause =
            scenario.targetedFaultPauseElectionTimeouts
            * scenario.settings.raft.electionTimeoutMicroseconds
        self.random = random
    }

    var isIdle: Bool { faults.isEmpty }

    /// Returns the faults triggered by the event that a member has just handled.
    mutating func actions(on member: borrowing Replica, now: Microseconds) -> [TargetedFault.Action]
    {
        let before = seen[member.id] ?? Seen()
        let after = Seen(
            boot: member.boot, isLeader: member.isLeader, term: member.term,
            last: member.lastIndex, configuration: member.configurationIndex,
            snapshot: member.snapshotIndex)
        seen[member.id] = after
        guard before.boot == after.boot else { return [] }
        if after.isLeader, !before.isLeader || before.term != after.term {
            return actions(at: .becomesLeader, now: now)
        }
        if after.isLeader, after.configuration > before.configuration {
            return actions(at: .changesMembership, now: now)
        }
        if after.last < before.last { return actions(at: .truncates, now: now) }
        if after.snapshot > before.snapshot, member.durableIndex < after.snapshot {
            return actions(at: .outrunsItsLog, now: now)
        }
        return []
    }

    /// Returns the faults for a trigger, and starts the pause before the next ones.
    mutating func actions(at moment: TargetedFault.Trigger, now: Microseconds) -> [TargetedFault
        .Action]
    {
        guard now >= pausedUntil else { return [] }
        let due = faults.filter { $0.trigger == moment }.map(\.action)
        if !due.isEmpty, !due.contains(where: { $0.isHarmless }) { pausedUntil = now + pause }
        return due
    }
}

extension TargetedFault.Action {
    /// Whether the fault is harmless by itself, so that the next one may follow immediately.
    fileprivate var isHarmless: Bool {
        switch self {
        case .changeMembership, .resendSnapshot: true
        default: false
        }
    }
}

extension SimulationRun {
    /// Injects targeted faults after a member has handled an event, before its effects are
    /// executed.
    func injectTargetedFaults(on member: Member) {
        guard !faultTrigger.isIdle, phase == .faults, let process = member.process else { return }
        for action in faultTrigger.actions(on: process.replica, now: now) { inject(member, action) }
    }

    /// Schedules the faults for a trigger that another subsystem has detected. Returns whether
    /// there are any.
    @discardableResult
    func injectTargetedFaults(at moment: TargetedFault.Trigger, on member: Member?) -> Bool {
        guard !faultTrigger.isIdle, phase == .faults, let member else { return false }
        let actions = faultTrigger.actions(at: moment, now: now)
        for action in actions {
            schedule(.targetedFault(action, member: member.position, boot: member.boot), in: 0)
        }
        return !actions.isEmpty
    }

    /// Decides whether the first sync of a member's new segment fails.
    func injectSyncFault(onSegment file: String, of member: Member) {
        guard !faultTrigger.isIdle, phase == .faults, member.isRunning else { return }
        if member.badSegment != nil {
            member.badSegment = nil
            let soon = faultTrigger.random.draw(UInt64(0)...20_000)
            schedule(
                .targetedFault(.losesPower, member: member.position, boot: member.boot), in: soon)
            return
        }
        for action in faultTrigger.actions(at: .beginsSegment, now: now) {
            member.disk.failsAtCall = member.disk.callCount + 1
            if case .syncsKeepFailing = action { member.badSegment = file }
        }
    }

    /// Returns the delay of a leader's `timeoutNow` message, or nil if it is not delayed. The delay
    /// is long enough for the leader to abandon the transfer and accept writes again.
    func delayOfTimeoutNow(from member: Member, to receiver: Int) -> Microseconds? {
        guard !faultTrigger.isIdle, phase == .faults else { return nil }
        var delay: Microseconds?
        for action in faultTrigger.actions(at: .transfersLeadership, now: now) {
            if case .delayTimeoutNow = action {
                let timeout = scenario.settings.raft.electionTimeoutMicroseconds
                delay = timeout + faultTrigger.random.draw(timeout / 10...timeout)
                cut([member.position], from: [receiver], bothWays: false, for: delay!)
            } else {
                schedule(.targetedFault(action, member: member.position, boot: member.boot), in: 0)
            }
        }
        return delay
    }

    private func inject(_ member: Member, _ action: TargetedFault.Action) {
        switch action {
        case .cutOff, .cutOffWithCallers, .cutOffWithCompanion, .stalledAndCutOff,
            .leftWithLearners, .delayTimeoutNow:
            perform(action, on: member)
        case .crash, .transferLeadership:
            schedule(
                .targetedFault(action, member: member.position, boot: member.boot),
                in: faultTrigger.random.draw(UInt64(0)...20_000))
        case .changeMembership, .killedThenLosesPower, .losesPower, .rollBackDirectory,
            .resendSnapshot,
            .syncFails, .syncsKeepFailing:
            schedule(.targetedFault(action, member: member.position, boot: member.boot), in: 0)
        }
    }

    func perform(_ action: TargetedFault.Action, on member: Member) {
        guard phase == .faults, member.isRunning else { return }
        let timeout = scenario.settings.raft.electionTimeoutMicroseconds
        switch action {
        case .cutOff, .cutOffWithCallers:
            isolate([member.position], for: faultTrigger.random.draw(timeout...5 * timeout))
            if case .cutOffWithCallers = action {
                schedule(.burst(at: member.position), in: faultTrigger.random.draw(0...timeout / 2))
            }
        case .cutOffWithCompanion:
            let others = members.indices.filter { $0 != member.position }
            guard let companion = faultTrigger.random.pick(others) else { return }
            isolate(
                [member.position, companion], for: faultTrigger.random.draw(timeout...4 * timeout))
        case .stalledAndCutOff:
            let duration: Microseconds = faultTrigger.random.draw(timeout...2 * timeout)
            isolate([member.position], for: duration)
            member.diskStallsUntil = min(now + duration + timeout, scenario.faultMicroseconds)
        case .leftWithLearners:
            let learners = member.process!.replica.configuration.learners.map { Int($0) - 1 }
            isolate(
                [member.position] + learners,
                for: faultTrigger.random.draw(4 * timeout...10 * timeout))
        case .crash: crashAndRestart(member, losesPower: faultTrigger.random.chance(700))
        case .changeMembership: changeMembership()
        case .transferLeadership: deliver(.transferLeadership(to: nil), to: member)
        case .killedThenLosesPower:
            crash(member, losesPower: false)
            let start = faultTrigger.random.draw(UInt64(1_000)...50_000)
            schedule(.start(member: member.position), in: start)
            schedule(
                .targetedFault(.losesPower, member: member.position, boot: member.boot + 1),
                in: start + faultTrigger.random.draw(1...10_000))
        case .losesPower: losePower(member)
        case .resendSnapshot: receiveAgain(member)
        case .rollBackDirectory: rollBackDirectory(of: member)
        // These take effect when the message is sent or the sync runs.
        case .delayTimeoutNow, .syncFails, .syncsKeepFailing: break
        }
    }

    private func isolate(_ side: [Int], for duration: Microseconds) {
        let others = members.indices.filter { !side.contains($0) }
        cut(side, from: others, bothWays: true, for: duration)
    }
}
