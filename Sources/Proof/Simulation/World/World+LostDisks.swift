import RaftCore
import Replica

/// Directories that are lost, and such that come back as they once were.
extension World {
    /// Destroys a whole directory. The operator removes the member some time and adds another under a
    /// new id.
    func wipe() {
        guard let victim = faults.random.pick(runningMembers), mayLose(victim) else { return }
        // An unchecked change may still be waiting that makes it the second of two voters.
        if let leader = leadingMember?.process, leader.replica.configuration.voters.count == 1,
            !leader.replica.configuration.contains(victim.id),
            !leader.replica.removedMemberIDs.contains(victim.id)
        {
            return
        }
        tell("n\(victim.id)'s disk is lost")
        crash(victim, losesPower: true)
        // Its account stays: what it acknowledged it held when it said so.
        victim.condition = .halted("its disk was lost")
    }

    /// Copies what is on a member's disk, or brings such a copy back.
    func copyOrBringBack() {
        guard let victim = faults.random.pick(runningMembers) else { return }
        if bringBackCopy(of: victim) || victim.isOutdated { return }
        copyDirectory(of: victim)
        guard faults.random.chance(300) else { return }
        // A restart may be all that the copy lacks.
        crash(victim, losesPower: false)
        let start = faults.random.draw(UInt64(1_000)...30_000)
        schedule(.start(member: victim.position), in: start)
        schedule(
            .blow(.directoryGoesBack, member: victim.position, boot: victim.boot + 1),
            in: start + faults.random.draw(UInt64(50_000)...500_000))
    }

    func copyDirectory(of member: Member) {
        let process = member.process!
        member.copy = Member.Copy(
            disk: member.disk, start: member.start, lastIndex: process.replica.lastIndex,
            peers: process.replica.configuration.members.filter { $0 != member.id })
    }

    /// Brings an older copy of a directory back, if somebody can tell. Whatever the member promised since is
    /// gone, so it must not take part in anything.
    @discardableResult
    func bringBackCopy(of victim: Member) -> Bool {
        guard let copy = victim.copy, !victim.isOutdated, mayLose(victim),
            let isBarelyNoticed = isNoticed(copy, of: victim)
        else { return false }
        tell(
            "n\(victim.id)'s directory goes back to \(copy.lastIndex), which "
                + (isBarelyNoticed ? "some know" : "all know"))
        crash(victim, losesPower: true)
        victim.disk = copy.disk
        victim.disk.crash()
        victim.isOutdated = true
        victim.isDamaged = true
        victim.isBarelyNoticed = isBarelyNoticed
        start(victim)
        return true
    }

    /// Who was away knows less than the others, and may be the first to reach a copy from the time when it
    /// went.
    func copyDirectory(beside member: Member) {
        let others = runningMembers.filter { $0 !== member && !$0.isOutdated }
        if scenario.machine.membershipEveryMicroseconds > 0, faults.random.chance(300),
            let other = faults.random.pick(others)
        {
            copyDirectory(of: other)
        }
    }

    func bringBackCopy(beside member: Member) {
        let others = runningMembers.filter { $0 !== member && $0.copy != nil }
        if faults.random.chance(500), let other = faults.random.pick(others) {
            bringBackCopy(of: other)
        }
    }

    /// Whether the members have on record what a copy lacks: false if everybody does, true if it takes one
    /// whom the copy knows and can reach. What nobody present knows goes unnoticed: nil.
    private func isNoticed(_ copy: Member.Copy, of member: Member) -> Bool? {
        // Of a removed member nothing is on record.
        guard leadingMember?.process?.replica.configuration.contains(member.id) ?? false else {
            return nil
        }
        let others = members.filter { $0 !== member && !$0.condition.isHalted }
        let knowing = others.filter { knows($0, that: copy, isOldFor: member) }
        if knowing.count == others.count { return false }
        let isReached = knowing.contains { other in
            copy.peers.contains(other.id) && other.pausedUntil <= now
                && network.canConnect(other.position, member.position)
        }
        return isReached && member.pausedUntil <= now ? true : nil
    }

    private func knows(
        _ other: Member, that copy: Member.Copy, isOldFor member: Member
    ) -> Bool {
        guard let record = other.process?.replica.directoryRecord(of: member.id) else {
            return false
        }
        return record.start > copy.start || record.heldIndex > copy.lastIndex
    }

    /// Something else is about to fail: a copy that might go unnoticed by that is taken away first.
    func withdrawCopies() {
        for member in members where member.isBarelyNoticed && member.isRunning { withdraw(member) }
    }

    /// The same when a member has come back without what it had heard of a copy.
    func withdrawCopies(unknownTo other: Member) {
        for member in members where member.isOutdated && member.isRunning {
            if !knows(other, that: member.copy!, isOldFor: member) { withdraw(member) }
        }
    }

    private func withdraw(_ copy: Member) {
        copy.isBarelyNoticed = false
        crash(copy, losesPower: false)
        copy.condition = .halted("an older copy was taken away")
    }

    /// Whether a majority of the voters stays whole without this member.
    ///
    /// The leader's voters are those of a committed configuration: one that only it has is gone with
    /// its disk, and those that remain may be no majority of the one before. A majority stays in each
    /// configuration that a member goes by, committed or not: who has the newest log may be the only
    /// one to have it, and then needs the votes that it names. While founders become voters one by one, two
    /// of them need each other. A request to change the voters may wait at any member, so nobody is
    /// lost until it has ended.
    func mayLose(_ victim: Member) -> Bool {
        guard let leader = leadingMember,
            clients.membershipRequests.values.allSatisfy({ $0 < now }),
            leader.process!.replica.configurationIndex <= leader.process!.replica.appliedIndex,
            !membership(at: leader).members.contains(where: { $0.role == .staging }),
            members.allSatisfy({ $0.isRunning || $0.condition.isHalted })
        else { return false }
        return runningMembers.allSatisfy { member in
            // The promotion of a learner may be on its way.
            let voters = Set(member.process!.replica.configuration.voters + [victim.id])
            let lost = voters.count {
                let voter = members[Int($0) - 1]
                return voter === victim || !voter.isTrustworthy || voter.condition.isHalted
            }
            return lost <= max(0, voters.count - 1) / 2
        }
    }

    /// A peer says what it has on record of a member's directory, before anything else on a connection.
    func introduce(_ peer: Int, to member: Member) {
        guard let connection = network.connection(member.position, peer),
            member.introductions.updateValue(connection, forKey: peer) != connection
        else { return }
        tellRecord(of: member, by: peer)
    }

    func tellRecord(of member: Member, by peer: Int) {
        guard let record = members[peer].process?.replica.directoryRecord(of: member.id) else {
            return
        }
        deliver(.directoryRecord(record), to: member)
    }

    /// An old copy has something to say to a peer that knows it for one.
    func checkOutdated(_ member: Member, sending frame: [UInt8], to receiver: Int) {
        guard member.isOutdated else { return }
        // A peer has no record of a member that it has removed.
        if members[receiver].process?.replica.removedMemberIDs.contains(member.id) == true {
            return
        }
        // Neither its zone and priority nor denying that it leads depends on the directory. A refusal
        // is about a request to this very process, which has proposed nothing.
        switch try? PeerCodec.decode(frame, from: member.id, to: 0) {
        case .placement, .forwardRefused, .memberRefused: return
        case .leaseAnswer(let answer): if case .notLeader = answer.outcome { return }
        case .raft, .forward, .leaseCall, .memberCall, .stateWanted, .leaderHold, .steppedDown, nil:
            break
        }
        guarded { () throws(Violation) in
            throw Violation("OldCopiesStayOut", "\(member.id) takes part with an older directory")
        }
    }
}
