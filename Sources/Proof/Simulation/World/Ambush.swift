import RaftCore
import Replica

/// A fault that is injected when a member reaches a vulnerable state. Each could happen by chance
/// in one run in a thousand; targeting makes it happen in one in ten.
struct Ambush: Sendable {
    /// A vulnerable state that triggers a fault.
    enum Moment: Sendable {
        /// A leader has appended a membership change that no other member has yet.
        case changesMembership
        /// A member has become the leader.
        case begins
        /// A member has truncated its log.
        case truncates
        /// A leader has sent `timeoutNow` to transfer its leadership.
        case handsOver
        /// A lease checkpoint has committed.
        case recordsLeases
        /// A member has a snapshot of entries that others have committed but its own log has not
        /// synced.
        case outrunsItsLog
        /// A leader starts to send a snapshot.
        case sendsSnapshot
        /// A member is about to rename a snapshot that it has written.
        case namesSnapshot
        /// A member has written the first batch of a segment, and is about to sync it.
        case beginsSegment
    }
    /// The fault that is injected into the member.
    enum Blow: Sendable {
        /// The member is partitioned from all others.
        case cutOff
        /// The member is partitioned while clients send it requests.
        case cutOffWithCallers
        /// The member and one peer are partitioned from the rest.
        case cutOffWithCompanion
        /// The member is partitioned from the voters, but not from the learners.
        case leftWithLearners
        /// The member is killed or loses power shortly afterwards.
        case fell
        /// An operator requests a membership change.
        case changeMembership
        /// The member is asked to transfer its leadership.
        case handOver
        /// The member's `timeoutNow` message arrives late, and nothing else from it arrives until
        /// then.
        case orderIsLate
        /// The member is killed, and loses power just after restarting.
        case killedThenLosesPower
        /// The last snapshot that the member received arrives again, because the sender missed the
        /// acknowledgement.
        case snapshotComesAgain
        /// A sync fails, and none of its data becomes durable.
        case syncFails
        /// Every sync of the segment fails, so rewritten data is lost too. Power fails once the
        /// member has moved to the next segment.
        case syncsKeepFailing
        /// The member loses power immediately.
        case losesPower
        /// The member's data directory is rolled back to an older copy.
        case directoryGoesBack
    }
    var moment: Moment
    var blow: Blow

    static let all = [
        Ambush(moment: .changesMembership, blow: .cutOff),
        Ambush(moment: .changesMembership, blow: .fell),
        Ambush(moment: .begins, blow: .changeMembership),
        Ambush(moment: .begins, blow: .cutOffWithCallers),
        Ambush(moment: .begins, blow: .cutOff),
        Ambush(moment: .truncates, blow: .fell),
        Ambush(moment: .handsOver, blow: .cutOffWithCompanion),
        Ambush(moment: .handsOver, blow: .orderIsLate),
    ]
    /// The faults that interrupt a disk between two consistent states.
    static let ofDisks = [
        Ambush(moment: .outrunsItsLog, blow: .killedThenLosesPower),
        Ambush(moment: .outrunsItsLog, blow: .snapshotComesAgain),
        Ambush(moment: .outrunsItsLog, blow: .fell),
        Ambush(moment: .namesSnapshot, blow: .killedThenLosesPower),
        Ambush(moment: .beginsSegment, blow: .syncFails),
        Ambush(moment: .beginsSegment, blow: .syncsKeepFailing),
    ]
}

/// Detects the vulnerable states of all members and selects the faults to inject.
struct Lookout {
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
    private var restsUntil: Microseconds = 0
    private let pause: Microseconds
    private let ambushes: [Ambush]
    var random: RandomStream

    init(scenario: Scenario, random: RandomStream) {
        ambushes = scenario.ambushes
        pause =
            scenario.ambushPauseElectionTimeouts
            * scenario.settings.raft.electionTimeoutMicroseconds
        self.random = random
    }

    var isIdle: Bool { ambushes.isEmpty }

    /// Returns the faults triggered by the event that a member has just handled.
    mutating func blows(on member: borrowing Replica, now: Microseconds) -> [Ambush.Blow] {
        let before = seen[member.id] ?? Seen()
        let after = Seen(
            boot: member.boot, isLeader: member.isLeader, term: member.term,
            last: member.lastIndex, configuration: member.configurationIndex,
            snapshot: member.snapshotIndex)
        seen[member.id] = after
        guard before.boot == after.boot else { return [] }
        if after.isLeader, !before.isLeader || before.term != after.term {
            return blows(at: .begins, now: now)
        }
        if after.isLeader, after.configuration > before.configuration {
            return blows(at: .changesMembership, now: now)
        }
        if after.last < before.last { return blows(at: .truncates, now: now) }
        if after.snapshot > before.snapshot, member.durableIndex < after.snapshot {
            return blows(at: .outrunsItsLog, now: now)
        }
        return []
    }

    /// Returns the faults for a trigger, and starts the pause before the next ones.
    mutating func blows(at moment: Ambush.Moment, now: Microseconds) -> [Ambush.Blow] {
        guard now >= restsUntil else { return [] }
        let due = ambushes.filter { $0.moment == moment }.map(\.blow)
        if !due.isEmpty, !due.contains(where: { $0.isGentle }) { restsUntil = now + pause }
        return due
    }
}

extension Ambush.Blow {
    /// Whether the fault is harmless by itself, so that the next one may follow immediately.
    fileprivate var isGentle: Bool {
        switch self {
        case .changeMembership, .snapshotComesAgain: true
        default: false
        }
    }
}

extension World {
    /// Injects targeted faults after a member has handled an event, before its effects are
    /// executed.
    func springAmbushes(on member: Member) {
        guard !lookout.isIdle, phase == .faults, let process = member.process else { return }
        for blow in lookout.blows(on: process.replica, now: now) { strike(member, blow) }
    }

    /// Schedules the faults for a trigger that another subsystem has detected. Returns whether
    /// there are any.
    @discardableResult
    func springAmbushes(at moment: Ambush.Moment, on member: Member?) -> Bool {
        guard !lookout.isIdle, phase == .faults, let member else { return false }
        let blows = lookout.blows(at: moment, now: now)
        for blow in blows {
            schedule(.blow(blow, member: member.position, boot: member.boot), in: 0)
        }
        return !blows.isEmpty
    }

    /// Decides whether the first sync of a member's new segment fails.
    func springAmbush(onSegment file: String, of member: Member) {
        guard !lookout.isIdle, phase == .faults, member.isRunning else { return }
        if member.badSegment != nil {
            member.badSegment = nil
            let soon = lookout.random.draw(UInt64(0)...20_000)
            schedule(.blow(.losesPower, member: member.position, boot: member.boot), in: soon)
            return
        }
        for blow in lookout.blows(at: .beginsSegment, now: now) {
            member.disk.failsAtCall = member.disk.callCount + 1
            if case .syncsKeepFailing = blow { member.badSegment = file }
        }
    }

    /// Returns the delay of a leader's `timeoutNow` message, or nil if it is not delayed. The delay
    /// is long enough for the leader to abandon the transfer and accept writes again.
    func delayOfOrder(from member: Member, to receiver: Int) -> Microseconds? {
        guard !lookout.isIdle, phase == .faults else { return nil }
        var delay: Microseconds?
        for blow in lookout.blows(at: .handsOver, now: now) {
            if case .orderIsLate = blow {
                let timeout = scenario.settings.raft.electionTimeoutMicroseconds
                delay = timeout + lookout.random.draw(timeout / 10...timeout)
                cut([member.position], from: [receiver], bothWays: false, for: delay!)
            } else {
                schedule(.blow(blow, member: member.position, boot: member.boot), in: 0)
            }
        }
        return delay
    }

    private func strike(_ member: Member, _ blow: Ambush.Blow) {
        switch blow {
        case .cutOff, .cutOffWithCallers, .cutOffWithCompanion, .leftWithLearners, .orderIsLate:
            blowFalls(blow, on: member)
        case .fell, .handOver:
            schedule(
                .blow(blow, member: member.position, boot: member.boot),
                in: lookout.random.draw(UInt64(0)...20_000))
        case .changeMembership, .killedThenLosesPower, .losesPower, .directoryGoesBack,
            .snapshotComesAgain,
            .syncFails, .syncsKeepFailing:
            schedule(.blow(blow, member: member.position, boot: member.boot), in: 0)
        }
    }

    func blowFalls(_ blow: Ambush.Blow, on member: Member) {
        guard phase == .faults, member.isRunning else { return }
        let timeout = scenario.settings.raft.electionTimeoutMicroseconds
        switch blow {
        case .cutOff, .cutOffWithCallers:
            isolate([member.position], for: lookout.random.draw(timeout...5 * timeout))
            if case .cutOffWithCallers = blow {
                schedule(.callers(at: member.position), in: lookout.random.draw(0...timeout / 2))
            }
        case .cutOffWithCompanion:
            let others = members.indices.filter { $0 != member.position }
            guard let companion = lookout.random.pick(others) else { return }
            isolate(
                [member.position, companion], for: lookout.random.draw(timeout...4 * timeout))
        case .leftWithLearners:
            let learners = member.process!.replica.configuration.learners.map { Int($0) - 1 }
            isolate(
                [member.position] + learners,
                for: lookout.random.draw(4 * timeout...10 * timeout))
        case .fell: fell(member, losesPower: lookout.random.chance(700))
        case .changeMembership: changeMembership()
        case .handOver: deliver(.transferLeadership(to: nil), to: member)
        case .killedThenLosesPower:
            crash(member, losesPower: false)
            let start = lookout.random.draw(UInt64(1_000)...50_000)
            schedule(.start(member: member.position), in: start)
            schedule(
                .blow(.losesPower, member: member.position, boot: member.boot + 1),
                in: start + lookout.random.draw(1...10_000))
        case .losesPower: losePower(member)
        case .snapshotComesAgain: receiveAgain(member)
        case .directoryGoesBack: bringBackCopy(of: member)
        // These take effect when the message is sent or the sync runs.
        case .orderIsLate, .syncFails, .syncsKeepFailing: break
        }
    }

    private func isolate(_ side: [Int], for duration: Microseconds) {
        let others = members.indices.filter { !side.contains($0) }
        cut(side, from: others, bothWays: true, for: duration)
    }
}
