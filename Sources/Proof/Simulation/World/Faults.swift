import EtcdWire
import KVCore
import RaftCore
import Replica

/// What can befall the world.
enum FaultKind: CaseIterable {
    case crash
    case pause
    case link
    case transfer
    case membership
    case wipe
    case oldCopy
    case spoiledState
    case clockJump
    case fullDisk
    case removal
    case lostAnswers
    case fork
    case filling
    case upgrade
    case hungDisk
    case memoryPressure
    case purge
}

/// When faults strike.
struct Faults {
    private let scenario: Scenario
    var random: RandomStream

    init(scenario: Scenario, random: RandomStream) {
        self.scenario = scenario
        self.random = random
    }

    /// The time until the next fault of a kind; nil when there is none of it here.
    mutating func delay(_ kind: FaultKind) -> Microseconds? {
        let mean: Microseconds
        switch kind {
        case .crash: mean = scenario.machine.crashEveryMicroseconds
        case .pause: mean = scenario.machine.pauseEveryMicroseconds
        case .link: mean = scenario.network.faultEveryMicroseconds
        case .transfer: mean = scenario.machine.transferEveryMicroseconds
        case .membership: mean = scenario.machine.membershipEveryMicroseconds
        case .wipe: mean = 5 * scenario.machine.membershipEveryMicroseconds
        case .spoiledState: mean = 2 * scenario.machine.membershipEveryMicroseconds
        case .oldCopy: mean = scenario.machine.membershipEveryMicroseconds
        case .clockJump: mean = scenario.machine.jumps ? 10_000_000 : 0
        case .fullDisk: mean = scenario.disk.failuresPerMillion > 0 ? 20_000_000 : 0
        case .removal: mean = 0
        case .lostAnswers: mean = scenario.network.lostAnswersEveryMicroseconds
        case .fork: mean = scenario.network.forksEveryMicroseconds
        case .filling: mean = scenario.disk.fillsEveryMicroseconds
        case .upgrade: mean = scenario.machine.upgradeEveryMicroseconds
        case .purge: mean = scenario.work.purgeEveryMicroseconds
        case .hungDisk: mean = scenario.disk.hangsEveryMicroseconds
        case .memoryPressure: mean = scenario.work.pressureEveryMicroseconds
        }
        return mean == 0 ? nil : random.draw(1...2 * mean)
    }
}

extension World {
    func scheduleFirstFaults() {
        for kind in FaultKind.allCases { scheduleFault(kind) }
        if scenario.machine.endsWithRemoval {
            queue.schedule(
                .fault(.removal),
                at: scenario.faultMicroseconds - faults.random.draw(UInt64(1)...100_000))
        }
    }

    private func scheduleFault(_ kind: FaultKind) {
        if let delay = faults.delay(kind) { schedule(.fault(kind), in: delay) }
    }

    func strike(_ kind: FaultKind) {
        guard phase == .faults else { return }
        switch kind {
        case .crash: strikeProcess()
        case .pause: strikeWithPause()
        case .link: strikeLink()
        case .transfer: handOver()
        case .membership: changeMembership()
        case .removal: removeLeader()
        case .lostAnswers: loseAnswers()
        case .fork: forkLog()
        case .wipe: wipe()
        case .spoiledState: spoilState()
        case .oldCopy: copyOrBringBack()
        case .filling: fillDisks()
        case .upgrade: changeProgram()
        case .hungDisk: hangDisk()
        case .purge: purgeHistory()
        case .memoryPressure: applyPressure()
        case .clockJump:
            if let member = faults.random.pick(runningMembers) {
                let ahead = faults.random.draw(UInt64(1_000)...5_000_000)
                tell("n\(member.id)'s clock jumps ahead by \(ahead / 1_000) ms")
                member.clock.jump(ahead: ahead, now: now)
                // Timers count from the clock that was; let the member look at it now.
                deliver(.timer, to: member)
            }
        case .fullDisk:
            if let member = faults.random.pick(runningMembers) {
                tell("n\(member.id)'s disk takes no write")
                member.disk.isFull = true
            }
        }
        scheduleFault(kind)
    }

    /// Something else takes the room on a disk, or on all of them: they may be one.
    private func fillDisks() {
        let isOneDisk = faults.random.chance(300)
        let victims = isOneDisk ? members : faults.random.pick(members).map { [$0] } ?? []
        let left = faults.random.draw(0...scenario.settings.log.segmentByteCount)
        let duration = faults.random.draw(UInt64(500_000)...15_000_000)
        for member in victims {
            tell("n\(member.id)'s disk has room for \(left) bytes more")
            member.disk.capacity = member.disk.usedBytes + left
            schedule(.roomMade(member: member.position), in: duration)
        }
    }

    func makeRoom(_ member: Member) {
        guard phase == .faults else { return }
        tell("n\(member.id)'s disk has room again")
        member.disk.capacity = .max
    }

    var runningMembers: [Member] { members.filter(\.isRunning) }

    var leadingMember: Member? {
        members.filter { $0.process?.replica.isLeader ?? false }
            .max { $0.process!.replica.term < $1.process!.replica.term }
    }

    // MARK: - Processes and machines

    private func strikeProcess() {
        let losesPower = faults.random.chance(500)
        if faults.random.chance(100) {
            for member in runningMembers { fell(member, losesPower: losesPower) }
        } else if faults.random.chance(300), let leader = leadingMember {
            fell(leader, losesPower: losesPower)
        } else if let member = faults.random.pick(runningMembers) {
            fell(member, losesPower: losesPower)
        }
    }

    func fell(_ member: Member, losesPower: Bool) {
        let delay: Microseconds
        switch faults.random.index(4) {
        case 0: delay = faults.random.draw(UInt64(1_000)...50_000)
        case 1: delay = faults.random.draw(UInt64(1_000_000)...15_000_000)
        default: delay = faults.random.draw(UInt64(50_000)...3_000_000)
        }
        crash(member, losesPower: losesPower)
        copyDirectory(beside: member)
        member.disk.isFull = false
        if scenario.disk.rots { rot(member) }
        schedule(.start(member: member.position), in: delay)
    }

    /// Destroys something on a member's disk, where a quorum keeps it whole.
    private func rot(_ member: Member) {
        let damaged = members.count { $0.isDamaged }
        guard scenario.machine.membershipEveryMicroseconds == 0, !member.isDamaged,
            damaged + 1 <= (scenario.members - 1) / 2, isMajorityWhole(without: member),
            faults.random.chance(500),
            let files = try? member.disk.list(), let any = faults.random.pick(files)
        else { return }
        // What a log's newest header is taken for decides about all behind it.
        let hitsHeader = faults.random.chance(250) && files.contains(member.lastBatch.file)
        let file = hitsHeader ? member.lastBatch.file : any
        guard let size = try? member.disk.byteCount(of: file), size > 0
        else { return }
        // Rot in the last batch can't be told from a torn write until the next one, or the marker of
        // an idle log, is behind it. If the crash tore the newest batch, the last is the one before.
        let last = member.lastBatch
        let found = try? member.disk.read(
            last.file, offset: last.offset, byteCount: last.bytes.count)
        let lastOffset: Int = found == last.bytes ? last.offset : last.previousOffset
        let end = file == last.file ? lastOffset : size
        let sectors = (end + SimulatedDisk.sectorBytes - 1) / SimulatedDisk.sectorBytes
        guard sectors > 0 else { return }
        let near = faults.random.chance(700) ? 8 : sectors
        let sector = hitsHeader ? 0 : faults.random.index(min(sectors, near))
        member.isDamaged = true
        tell("sector \(sector) of n\(member.id)'s \(file) rots")
        member.disk.rot(file, sector: sector)
    }

    /// Whether a majority of these voters has undamaged disks, so that a run can end with it healed.
    ///
    /// - Parameter victim: counts as damaged.
    private func isMajorityWhole(of voters: [MemberID], without victim: Member? = nil) -> Bool {
        let whole: Int = voters.count {
            let voter = members[Int($0) - 1]
            return voter !== victim && !voter.isDamaged
        }
        return whole > voters.count / 2
    }

    /// Whether enough disks are left in every configuration that somebody goes by: some members may have been
    /// removed. A member that is down may be the only one that knows.
    func isMajorityWhole(without victim: Member) -> Bool {
        members.filter { $0 !== victim && !$0.condition.isHalted }.allSatisfy { member in
            let known = member.process?.replica.configuration ?? configurations[member.id]
            return known.map { isMajorityWhole(of: $0.voters, without: victim) } ?? true
        }
    }

    private func strikeWithPause() {
        guard let member = faults.random.pick(runningMembers) else { return }
        let pause = faults.random.draw(UInt64(10_000)...4_000_000)
        tell("n\(member.id) pauses for \(pause / 1_000) ms")
        self.pause(member, until: now + pause)
    }

    // MARK: - Links

    private func strikeLink() {
        guard members.count > 1 else { return }
        let pair = faults.random.shuffled(Array(members.indices)).prefix(2)
        // A leader that is cut off goes on taking writes that the others will replace.
        let prefersLeader = faults.random.chance(400)
        let a = prefersLeader ? leadingMember?.position ?? pair[0] : pair[0]
        let b = pair[1] == a ? pair[0] : pair[1]
        let duration = faults.random.draw(UInt64(50_000)...6_000_000)
        switch faults.random.index(5) {
        case 0:
            tell("the connection of n\(a + 1) and n\(b + 1) is reset")
            reset(a, b)
        case 1: cut([a], from: [b], bothWays: true, for: duration)
        case 2:
            cut([a], from: [b], bothWays: false, for: duration)
            // Answers that were lost for a while aren't made up for by a new connection.
            if faults.random.chance(500) { schedule(.reset(a, b), in: duration) }
        case 3: cut([a], from: members.indices.filter { $0 != a }, bothWays: true, for: duration)
        default:
            let shuffled = faults.random.shuffled(Array(members.indices))
            let size = faults.random.draw(1...members.count - 1)
            cut(
                Array(shuffled[..<size]), from: Array(shuffled[size...]),
                bothWays: faults.random.chance(700), for: duration)
        }
    }

    /// Clients call the leader, a follower hears of it, and its answers are lost; so is what the
    /// leader says next. In the end they connect anew.
    private func loseAnswers() {
        guard let leader = leadingMember,
            let follower = faults.random.pick(members.indices.filter { $0 != leader.position })
        else { return }
        // The leader has a snapshot of part of the burst by then.
        let arrival = 2 * scenario.network.maxDelayMicroseconds
        let end =
            arrival + faults.random.draw(0...2 * scenario.disk.snapshotMicroseconds.upperBound)
        cut([follower], from: [leader.position], bothWays: false, for: end)
        schedule(.cut(from: leader.position, to: follower, duration: end - arrival), in: arrival)
        schedule(.reset(leader.position, follower), in: end + 1)
        everybodyCalls(leader, share: 1)
    }

    /// A leader is cut off when some of what clients gave it has arrived elsewhere, and is given more:
    /// part of what it doesn't know to be committed will stand, and part of it won't. Its links
    /// are new when it comes back. Where two are no quorum, a follower may be left to it.
    private func forkLog() {
        guard let leader = leadingMember, members.count > 1 else { return }
        let timeout = scenario.settings.raft.electionTimeoutMicroseconds
        let start = faults.random.draw(0...2 * scenario.network.maxDelayMicroseconds)
        let duration = faults.random.draw(timeout...4 * timeout)
        // An alarm is raised while the logs differ.
        if scenario.machine.membershipEveryMicroseconds > 0, faults.random.chance(100) {
            spoilState()
        }
        everybodyCalls(leader, share: 2)
        if faults.random.chance(500) {
            // Its disk stands still as well, until after it has heard of its successor.
            let end = now + start + duration + faults.random.draw(0...2 * timeout)
            leader.diskStallsUntil = min(end, scenario.faultMicroseconds)
        }
        var side = [leader.position]
        if members.count > 3, faults.random.chance(500),
            let follower = faults.random.pick(members.indices.filter { $0 != leader.position })
        {
            side.append(follower)
        }
        for a in side {
            for b in members.indices where !side.contains(b) {
                for (from, to) in [(a, b), (b, a)] {
                    schedule(.cut(from: from, to: to, duration: duration), in: start)
                }
                schedule(.reset(a, b), in: start + duration + 1)
            }
        }
        schedule(.callers(at: leader.position), in: start + 1)
    }

    func cut(
        _ side: [Int], from other: [Int], bothWays: Bool, for duration: Microseconds
    ) {
        withdrawCopies()
        tell(
            "\(side.map { "n\($0 + 1)" }) can't reach \(other.map { "n\($0 + 1)" })"
                + (bothWays ? " nor be reached" : ""))
        let breaks = faults.random.chance(300)
        for a in side {
            for b in other {
                network.cut(from: a, to: b)
                schedule(.healLink(from: a, to: b), in: duration)
                if bothWays {
                    network.cut(from: b, to: a)
                    schedule(.healLink(from: b, to: a), in: duration)
                }
                if breaks { reset(a, b) }
            }
        }
    }

    func healLink(from: Int, to: Int) {
        guard phase == .faults else { return }
        network.heal(from: from, to: to)
        connect(from, to)
    }

    // MARK: - Operators

    private func handOver() {
        guard let leader = leadingMember else { return }
        let voters = leader.process!.replica.configuration.voters
        let target = faults.random.chance(500) ? nil : faults.random.pick(voters)
        tell("n\(leader.id) is asked to hand over to \(target.map { "n\($0)" } ?? "anybody")")
        guard let target, faults.random.chance(500) else {
            return deliver(.transferLeadership(to: target), to: leader)
        }
        // As etcd's clients do, who wait for the outcome.
        var body: [UInt8] = []
        WireWriter.appendUInt64(1, target, to: &body)
        operatorCalls(.moveLeader, body, at: leader)
    }

    /// Adds a learner, promotes one, or removes a member.
    func changeMembership() {
        // A member that is wrong may become the one that makes a majority.
        guard let leader = leadingMember, !members.contains(where: \.isSpoiled) else { return }
        withdrawCopies()
        var record = membership(at: leader)
        let lost = record.members.map(\.id).filter { members[Int($0) - 1].condition.isHalted }
        let learners = record.members.filter { $0.role != .voter }.map(\.id)
        let voters = record.members.filter { $0.role == .voter }.map(\.id)
        let change: String
        var call: (kind: MembershipChange.Kind, id: MemberID)?
        if let gone = lost.first {
            change = "remove n\(gone), whose disk is lost"
            call = (.remove, gone)
            record = MembershipRecord(
                members: record.members.filter { $0.id != gone },
                removedIDs: record.removedIDs + [gone])
        } else if let learner = faults.random.pick(learners), faults.random.chance(600) {
            change = "promote n\(learner)"
            call = (.promote, learner)
            record.setRole(.voter, of: learner)
        } else if record.members.count > 1,
            faults.random.chance(record.members.count > 5 ? 800 : 350),
            let victim = faults.random.pick(voters.count > 1 ? voters + learners : learners),
            isMajorityWhole(of: voters.filter { $0 != victim })
        {
            change = "remove n\(victim)"
            call = (.remove, victim)
            record = MembershipRecord(
                members: record.members.filter { $0.id != victim },
                removedIDs: record.removedIDs + [victim])
        } else if members.count < 10 {
            let member = addMember(joining: record)
            change = "add n\(member.id)"
            record = MembershipRecord(
                members: record.members + [
                    .init(
                        id: member.id, peerURLs: ["http://n\(member.id)"],
                        role: faults.random.chance(700) ? .learner : .voter)
                ], removedIDs: record.removedIDs)
            start(member)
            withdrawCopies(unknownTo: member)
        } else {
            return
        }
        if let call, faults.random.chance(500), let anybody = faults.random.pick(runningMembers) {
            ask(anybody, to: change, call.kind, call.id)
        } else {
            ask(leader, to: change, record)
        }
    }

    /// The membership as a leader has it.
    func membership(at leader: Member) -> MembershipRecord {
        let process = leader.process!
        return MembershipRecord(
            members: process.replica.status.members.map {
                .init(id: $0.id, peerURLs: $0.peerURLs, role: $0.role)
            }, removedIDs: process.replica.removedMemberIDs)
    }

    /// Cuts a leader off and has it remove itself: it alone knows of that.
    private func removeLeader() {
        guard let leader = leadingMember, members.count > 1 else { return }
        let record = membership(at: leader)
        let others = record.members.filter { $0.id != leader.id }
        // Whoever has lost its disk must go first: nobody removes one of a bare majority.
        guard others.contains(where: { $0.role == .voter }),
            !others.map({ members[Int($0.id) - 1] }).contains(where: {
                $0.condition.isHalted || !$0.isTrustworthy
            })
        else { return }
        cut(
            [leader.position], from: members.indices.filter { $0 != leader.position },
            bothWays: true, for: scenario.faultMicroseconds)
        ask(
            leader, to: "remove itself",
            MembershipRecord(members: others, removedIDs: record.removedIDs + [leader.id]))
    }

    /// As etcd's clients do: any member passes it on, and the leader works out what it comes to.
    private func ask(
        _ member: Member, to change: String, _ kind: MembershipChange.Kind, _ id: MemberID
    ) {
        tell("an operator asks n\(member.id) to \(change)")
        var body: [UInt8] = []
        WireWriter.appendUInt64(1, id, to: &body)
        operatorCalls(.member(kind), body, at: member)
    }

    private func ask(_ leader: Member, to change: String, _ record: MembershipRecord) {
        tell("an operator asks n\(leader.id) to \(change)")
        operatorCalls(.changeMembership, record.encode(), at: leader)
    }

    /// A call whose answer no oracle judges.
    func operatorCalls(_ kind: ClientRequest.Kind, _ body: [UInt8], at member: Member) {
        // A change that still waits when the world is healed could take the majority away again.
        let end = now + scenario.settings.requestTimeoutMicroseconds
        guard phase != .faults || end < scenario.faultMicroseconds else { return }
        let request = ClientRequest(
            id: clients.nextOperatorRequest(), kind: kind, body: body, principal: Clients.root)
        switch kind {
        case .member, .changeMembership: clients.membershipRequests[request.id] = end
        default: break
        }
        deliver(.requests([request]), to: member)
    }
}

extension MembershipRecord {
    mutating func setRole(_ role: MemberRole, of id: UInt64) {
        for position in members.indices where members[position].id == id {
            members[position].role = role
        }
    }
}
