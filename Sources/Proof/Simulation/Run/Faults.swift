import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// The kinds of randomly timed faults.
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
    case lostResponses
    case fork
    case filling
    case cleanUp
    case upgrade
    case hungDisk
    case memoryPressure
    case purge
    case extensionRead
    case backup
    case brokenForward
    case forbiddenRequest
    case rot
}

/// Draws the times of faults.
struct Faults {
    private let scenario: Scenario
    var random: RandomStream

    init(scenario: Scenario, random: RandomStream) {
        self.scenario = scenario
        self.random = random
    }

    /// Returns the time until the next fault of a kind, or nil if the scenario has none.
    mutating func delay(_ kind: FaultKind) -> Microseconds? {
        let mean: Microseconds
        switch kind {
        case .crash: mean = scenario.machine.crashEveryMicroseconds
        case .pause: mean = scenario.machine.pauseEveryMicroseconds
        case .link: mean = scenario.network.faultEveryMicroseconds
        case .transfer: mean = scenario.machine.transferEveryMicroseconds
        case .membership: mean = scenario.machine.membershipEveryMicroseconds
        case .wipe: mean = 5 * scenario.machine.membershipEveryMicroseconds
        case .spoiledState:
            mean =
                scenario.machine.corruptionEveryMicroseconds ?? 2
                * scenario.machine.membershipEveryMicroseconds
        case .oldCopy: mean = scenario.machine.membershipEveryMicroseconds
        case .clockJump: mean = scenario.machine.jumps ? 10_000_000 : 0
        case .fullDisk: mean = scenario.disk.failuresPerMillion > 0 ? 20_000_000 : 0
        case .removal, .brokenForward: mean = 0
        case .extensionRead where scenario.work.hasUsers: mean = 500_000
        case .extensionRead: mean = scenario.work.reasonPermille > 0 ? 4_000_000 : 0
        case .forbiddenRequest: mean = scenario.work.hasUsers ? 200_000 : 0
        case .backup: mean = scenario.work.backupEveryMicroseconds
        case .lostResponses: mean = scenario.network.lostResponsesEveryMicroseconds
        case .fork: mean = scenario.network.forksEveryMicroseconds
        case .filling, .cleanUp: mean = scenario.disk.fillsEveryMicroseconds
        case .upgrade: mean = scenario.machine.upgradeEveryMicroseconds
        case .purge: mean = scenario.work.purgeEveryMicroseconds
        case .rot: mean = scenario.disk.rotsEveryMicroseconds
        case .hungDisk: mean = scenario.disk.hangsEveryMicroseconds
        case .memoryPressure: mean = scenario.work.pressureEveryMicroseconds
        }
        return mean == 0 ? nil : random.draw(1...2 * mean)
    }
}

extension SimulationRun {
    func scheduleFirstFaults() {
        for kind in FaultKind.allCases { scheduleFault(kind) }
        if scenario.network.endsWithBrokenForwards {
            queue.schedule(.fault(.brokenForward), at: scenario.faultMicroseconds - 1)
        }
        if scenario.machine.endsWithRemoval {
            queue.schedule(
                .fault(.removal),
                at: scenario.faultMicroseconds - faults.random.draw(UInt64(1)...100_000))
        }
    }

    private func scheduleFault(_ kind: FaultKind) {
        if let delay = faults.delay(kind) { schedule(.fault(kind), in: delay) }
    }

    func inject(_ kind: FaultKind) {
        guard phase == .faults else { return }
        switch kind {
        case .crash: injectCrash()
        case .pause: injectPause()
        case .link: injectLinkFault()
        case .transfer: transferLeadership()
        case .membership: changeMembership()
        case .removal: removeLeader()
        case .lostResponses: loseResponses()
        case .fork: forkLog()
        case .wipe: wipe()
        case .spoiledState: corruptState()
        case .oldCopy: copyOrRollBack()
        case .filling: fillDisks()
        case .cleanUp: deleteTemporaryFiles()
        case .upgrade: changeRelease()
        case .hungDisk: hangDisk()
        case .rot: rotFiles()
        case .purge: purgeHistory()
        case .extensionRead: readExtension()
        case .forbiddenRequest: sendForbiddenRequest()
        case .backup: takeBackup()
        case .brokenForward: breakForwards()
        case .memoryPressure: applyPressure()
        case .clockJump:
            if let member = faults.random.pick(runningMembers) {
                let ahead = faults.random.draw(UInt64(1_000)...5_000_000)
                log("n\(member.id)'s clock jumps ahead by \(ahead / 1_000) ms")
                member.clock.jump(ahead: ahead, now: now)
                if member.process?.replica.isLeader == true {
                    clients.oracle.leaderClockJumped(ahead: ahead, now: now)
                }
                // The timer was scheduled before the jump, so fire it now.
                deliver(.timer, to: member)
            }
        case .fullDisk:
            if let member = faults.random.pick(runningMembers) {
                log("n\(member.id)'s disk rejects all writes")
                member.disk.isFull = true
            }
        }
        scheduleFault(kind)
    }

    /// Fills one member's disk, or all of them, as if they shared one file system.
    private func fillDisks() {
        let isOneDisk = faults.random.chance(300)
        let victims = isOneDisk ? members : faults.random.pick(members).map { [$0] } ?? []
        let left = faults.random.draw(0...scenario.settings.log.segmentByteCount)
        let duration = faults.random.draw(UInt64(500_000)...15_000_000)
        for member in victims {
            log("n\(member.id)'s disk has only \(left) bytes free")
            member.disk.capacity = member.disk.usedBytes + left
            schedule(.diskSpaceFreed(member: member.position), in: duration)
        }
    }

    /// Frees disk space as an operator or a clean-up job would.
    private func deleteTemporaryFiles() {
        for member in runningMembers {
            log("n\(member.id)'s temporary files are deleted")
            member.disk.deleteTemporaryFiles()
        }
    }

    func freeDiskSpace(_ member: Member) {
        guard phase == .faults else { return }
        log("n\(member.id)'s disk has free space again")
        member.disk.capacity = .max
    }

    var runningMembers: [Member] { members.filter(\.isRunning) }

    var leadingMember: Member? {
        members.filter { $0.process?.replica.isLeader ?? false }
            .max { $0.process!.replica.term < $1.process!.replica.term }
    }

    // MARK: - Processes and machines

    private func injectCrash() {
        let losesPower = faults.random.chance(500)
        if faults.random.chance(100) {
            for member in runningMembers { crashAndRestart(member, losesPower: losesPower) }
        } else if faults.random.chance(300), let leader = leadingMember {
            crashAndRestart(leader, losesPower: losesPower)
        } else if let member = faults.random.pick(runningMembers) {
            crashAndRestart(member, losesPower: losesPower)
        }
    }

    func crashAndRestart(_ member: Member, losesPower: Bool) {
        let delay: Microseconds
        switch faults.random.index(4) {
        case 0: delay = faults.random.draw(UInt64(1_000)...50_000)
        case 1: delay = faults.random.draw(UInt64(1_000_000)...15_000_000)
        default: delay = faults.random.draw(UInt64(50_000)...3_000_000)
        }
        crash(member, losesPower: losesPower)
        copyDirectory(beside: member)
        member.disk.isFull = false
        if scenario.disk.corruptsSectors { corruptSector(member) }
        schedule(.start(member: member.position), in: delay)
    }

    /// Corrupts a sector on a member's disk, provided that a quorum stays intact.
    private func corruptSector(_ member: Member) {
        let damaged = members.count { $0.isDamaged }
        // A targeted fault can request a removal, after which the majority needs this member.
        guard clients.membershipRequests.values.allSatisfy({ $0 < now }) else { return }
        guard scenario.machine.membershipEveryMicroseconds == 0, !member.isDamaged,
            damaged + 1 <= (scenario.members - 1) / 2, isMajorityIntact(without: member),
            faults.random.chance(500),
            let files = try? member.disk.list(), let any = faults.random.pick(files)
        else { return }
        // Favour the newest segment's header, because it determines how all later data is read.
        let hitsHeader = faults.random.chance(250) && files.contains(member.lastBatch.file)
        let file = hitsHeader ? member.lastBatch.file : any
        guard let size = try? member.disk.byteCount(of: file), size > 0
        else { return }
        // Spare the last batch: its corruption is indistinguishable from a torn write until another
        // batch or an idle marker follows. If the crash tore the newest batch, spare the previous
        // one too.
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
        log("sector \(sector) of n\(member.id)'s \(file) is corrupted")
        member.disk.corrupt(file, sector: sector)
    }

    /// Whether a majority of these voters has intact disks, so that the run can end with a healed
    /// majority.
    ///
    /// - Parameter victim: A member to treat as corrupted.
    private func isMajorityIntact(of voters: [MemberID], without victim: Member? = nil) -> Bool {
        let whole: Int = voters.count {
            let voter = members[Int($0) - 1]
            return voter !== victim && !voter.isDamaged
        }
        return whole > voters.count / 2
    }

    /// Whether every configuration in use keeps an intact majority. Configurations differ after a
    /// removal, and a member that is down may be the only one with the newest.
    func isMajorityIntact(without victim: Member) -> Bool {
        members.filter { $0 !== victim && !$0.condition.isHalted }.allSatisfy { member in
            let known = member.process?.replica.configuration ?? configurations[member.id]
            return known.map { isMajorityIntact(of: $0.voters, without: victim) } ?? true
        }
    }

    private func injectPause() {
        guard let member = faults.random.pick(runningMembers) else { return }
        let pause = faults.random.draw(UInt64(10_000)...4_000_000)
        log("n\(member.id) pauses for \(pause / 1_000) ms")
        self.pause(member, until: now + pause)
    }

    // MARK: - Links

    private func injectLinkFault() {
        guard members.count > 1 else { return }
        let pair = faults.random.shuffled(Array(members.indices)).prefix(2)
        // Favour the leader: once partitioned, it keeps accepting writes that its successor will
        // overwrite.
        let prefersLeader = faults.random.chance(400)
        let a = prefersLeader ? leadingMember?.position ?? pair[0] : pair[0]
        let b = pair[1] == a ? pair[0] : pair[1]
        let duration = faults.random.draw(UInt64(50_000)...6_000_000)
        switch faults.random.index(5) {
        case 0:
            log("the connection between n\(a + 1) and n\(b + 1) is reset")
            reset(a, b)
        case 1: cut([a], from: [b], bothWays: true, for: duration)
        case 2:
            cut([a], from: [b], bothWays: false, for: duration)
            // Sometimes reconnect afterwards. A new connection does not resend the lost responses.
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

    /// Sends a burst of requests to the leader. One follower receives the entries, but its
    /// responses and the leader's later messages are lost. Then the two reconnect.
    private func loseResponses() {
        guard let leader = leadingMember,
            let follower = faults.random.pick(members.indices.filter { $0 != leader.position })
        else { return }
        // Keep the link cut for long enough that the leader can snapshot part of the burst.
        let arrival = 2 * scenario.network.maxDelayMicroseconds
        let end =
            arrival + faults.random.draw(0...2 * scenario.disk.snapshotMicroseconds.upperBound)
        cut([follower], from: [leader.position], bothWays: false, for: end)
        schedule(.cut(from: leader.position, to: follower, duration: end - arrival), in: arrival)
        schedule(.reset(leader.position, follower), in: end + 1)
        sendBurst(leader, share: 1)
    }

    /// Resets a follower's connection while it carries forwarded writes.
    private func breakForwards() {
        guard let leader = leadingMember else { return }
        for follower in members where follower !== leader {
            let write: ClientRequest = RecoveryMonitor.Probe.write.request(
                clients.nextOperatorRequest())
            if follower.pausedUntil <= now { deliver(.requests([write]), to: follower) }
            reset(leader.position, follower.position)
        }
    }

    /// Partitions the leader after it has replicated part of a burst, then sends it more requests,
    /// so that only some of its uncommitted entries survive. It returns over new connections. If
    /// two members are not a quorum, a follower may be partitioned with it.
    private func forkLog() {
        guard let leader = leadingMember, members.count > 1 else { return }
        let timeout = scenario.settings.raft.electionTimeoutMicroseconds
        let start = faults.random.draw(0...2 * scenario.network.maxDelayMicroseconds)
        let duration = faults.random.draw(timeout...4 * timeout)
        // Sometimes raise a corruption alarm while the logs differ.
        if scenario.machine.membershipEveryMicroseconds > 0, faults.random.chance(100) {
            corruptState()
        }
        sendBurst(leader, share: 2)
        if faults.random.chance(500) {
            // Also stall the leader's disk until after it has learned of its successor.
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
        schedule(.burst(at: leader.position), in: start + 1)
    }

    func cut(
        _ side: [Int], from other: [Int], bothWays: Bool, for duration: Microseconds
    ) {
        withdrawCopies()
        log(
            "\(side.map { "n\($0 + 1)" }) cannot reach \(other.map { "n\($0 + 1)" })"
                + (bothWays ? " or be reached" : ""))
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

    private func transferLeadership() {
        guard let leader = leadingMember else { return }
        let voters = leader.process!.replica.configuration.voters
        let target = faults.random.chance(500) ? nil : faults.random.pick(voters)
        log(
            """
            n\(leader.id) is asked to transfer leadership to \
            \(target.map { "n\($0)" } ?? "any voter")
            """
        )
        guard let target, faults.random.chance(500) else {
            return deliver(.transferLeadership(to: target), to: leader)
        }
        // Use MoveLeader, as etcd's clients do, which waits for the outcome.
        var body: [UInt8] = []
        WireWriter.appendUInt64(1, target, to: &body)
        sendOperatorRequest(.moveLeader, body, at: leader)
    }

    /// Adds a learner, promotes one, or removes a member.
    func changeMembership() {
        // After a change, a member with corrupt state could be needed for the majority.
        guard let leader = leadingMember, !members.contains(where: \.isCorrupt) else { return }
        withdrawCopies()
        // The record below then predates a change, which it must not undo.
        if let process = leader.process,
            process.replica.appliedIndex < process.replica.configurationIndex,
            process.replica.configurationIndex <= process.replica.commitIndex
        {
            Check.membershipWhileApplyLags.decided()
            // An update that changes nothing passes every other check.
            var body: [UInt8] = []
            WireWriter.appendUInt64(1, leader.id, to: &body)
            WireWriter.appendString(2, "http://n\(leader.id)", to: &body)
            if faults.random.chance(500) {
                return sendOperatorRequest(.member(.update), body, at: leader)
            }
        }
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
            isMajorityIntact(of: voters.filter { $0 != victim })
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

    /// Returns a leader's view of the membership.
    func membership(at leader: Member) -> MembershipRecord {
        let process = leader.process!
        return MembershipRecord(
            members: process.replica.status.members.map {
                .init(id: $0.id, peerURLs: $0.peerURLs, role: $0.role)
            }, removedIDs: process.replica.removedMemberIDs)
    }

    /// Partitions the leader and makes it remove itself, so that only it has that configuration.
    private func removeLeader() {
        guard let leader = leadingMember, members.count > 1 else { return }
        let record = membership(at: leader)
        let others = record.members.filter { $0.id != leader.id }
        // Skip this if another member is lost or corrupt: an operator would not shrink a bare
        // majority.
        guard others.contains(where: { $0.role == .voter }),
            !others.map({ members[Int($0.id) - 1] }).contains(where: {
                $0.condition.isHalted || !$0.isTrustworthy
            })
        else { return }
        cut(
            [leader.position], from: members.indices.filter { $0 != leader.position },
            bothWays: true, for: scenario.faultMicroseconds)
        log("an operator asks n\(leader.id) to remove itself")
        let rest = MembershipRecord(members: others, removedIDs: record.removedIDs + [leader.id])
        deliverOperatorRequest(.changeMembership, rest.encode(), to: leader)
        // The crash ends the request with the faults, and the leader cannot commit it afterwards.
        queue.schedule(
            .targetedFault(.crash, member: leader.position, boot: leader.boot),
            at: scenario.faultMicroseconds - 1)
    }

    /// Sends etcd's membership request. Any member forwards it, and the leader computes the new
    /// configuration.
    private func ask(
        _ member: Member, to change: String, _ kind: MembershipChange.Kind, _ id: MemberID
    ) {
        log("an operator asks n\(member.id) to \(change)")
        var body: [UInt8] = []
        WireWriter.appendUInt64(1, id, to: &body)
        sendOperatorRequest(.member(kind), body, at: member)
    }

    private func ask(_ leader: Member, to change: String, _ record: MembershipRecord) {
        log("an operator asks n\(leader.id) to \(change)")
        sendOperatorRequest(.changeMembership, record.encode(), at: leader)
    }

    /// Sends an operator's request, whose response the oracle does not check.
    func sendOperatorRequest(_ kind: ClientRequest.Kind, _ body: [UInt8], at member: Member) {
        // A change that is still pending when the faults end could break the healed majority.
        let end = now + scenario.settings.requestTimeoutMicroseconds
        guard phase != .faults || end < scenario.faultMicroseconds else { return }
        deliverOperatorRequest(kind, body, to: member)
    }

    private func deliverOperatorRequest(
        _ kind: ClientRequest.Kind, _ body: [UInt8], to member: Member
    ) {
        let request = ClientRequest(
            id: clients.nextOperatorRequest(), kind: kind, body: body, principal: Clients.root)
        switch kind {
        case .member, .changeMembership:
            clients.membershipRequests[request.id] =
                now + scenario.settings.requestTimeoutMicroseconds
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
