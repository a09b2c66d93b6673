import MartletRaftCore
import MartletReplica

/// Data directories that are lost, or rolled back to a stale copy.
extension SimulationRun {
    /// Destroys a data directory. The operator later removes the member and adds another with a new
    /// ID.
    func wipe() {
        guard let victim = faults.random.pick(runningMembers), mayLose(victim) else { return }
        // An unchecked membership change may still be pending that makes the victim the second of
        // two voters.
        if let leader = leadingMember?.process, leader.replica.configuration.voters.count == 1,
            !leader.replica.configuration.contains(victim.id),
            !leader.replica.removedMemberIDs.contains(victim.id)
        {
            return
        }
        log("n\(victim.id)'s disk is lost")
        crash(victim, losesPower: true)
        // Keep the model of its durable log: the entries were durable when it acknowledged them.
        victim.condition = .halted("its disk was lost")
    }

    /// Copies a member's disk, or rolls the disk back to such a copy.
    func copyOrRollBack() {
        guard let victim = faults.random.pick(runningMembers) else { return }
        if rollBackDirectory(of: victim) || victim.hasStaleDirectory { return }
        copyDirectory(of: victim)
        guard faults.random.chance(300) else { return }
        // Test a copy that differs only by one restart.
        crash(victim, losesPower: false)
        let start = faults.random.draw(UInt64(1_000)...30_000)
        schedule(.start(member: victim.position), in: start)
        schedule(
            .targetedFault(.rollBackDirectory, member: victim.position, boot: victim.boot + 1),
            in: start + faults.random.draw(UInt64(50_000)...500_000))
    }

    func copyDirectory(of member: Member) {
        let process = member.process!
        member.copy = Member.Copy(
            disk: member.disk, start: member.start, lastIndex: process.replica.lastIndex,
            peers: process.replica.configuration.members.filter { $0 != member.id },
            isOfSoleVoter: process.replica.configuration.voters == [member.id])
    }

    /// Rolls a directory back to its copy, provided that a peer can detect it. The member loses its
    /// later votes and acknowledgements, so it must not participate.
    @discardableResult
    func rollBackDirectory(of victim: Member) -> Bool {
        guard let copy = victim.copy, !victim.hasStaleDirectory, mayLose(victim),
            let isBarelyNoticed = isNoticed(copy, of: victim)
        else { return false }
        log(
            "n\(victim.id)'s directory is rolled back to \(copy.lastIndex), which "
                + (isBarelyNoticed ? "some peers can detect" : "all peers can detect"))
        crash(victim, losesPower: true)
        victim.disk = copy.disk
        victim.disk.crash()
        victim.hasStaleDirectory = true
        victim.isDamaged = true
        victim.isPartlyDetectable = isBarelyNoticed
        start(victim)
        return true
    }

    /// Sometimes copies another member's directory when a member goes down. The member that was
    /// down has stale records, and may be the first to connect after that directory is rolled back.
    func copyDirectory(beside member: Member) {
        let others = runningMembers.filter { $0 !== member && !$0.hasStaleDirectory }
        if scenario.machine.membershipEveryMicroseconds > 0, faults.random.chance(300),
            let other = faults.random.pick(others)
        {
            copyDirectory(of: other)
        }
    }

    func rollBackDirectory(beside member: Member) {
        let others = runningMembers.filter { $0 !== member && $0.copy != nil }
        if faults.random.chance(500), let other = faults.random.pick(others) {
            rollBackDirectory(of: other)
        }
    }

    /// Returns false if every peer's record exposes the copy as stale, and true if only some do,
    /// including a reachable peer in the copy's membership. Returns nil if the rollback could go
    /// undetected.
    private func isNoticed(_ copy: Member.Copy, of member: Member) -> Bool? {
        // Peers keep no record of a removed member.
        guard leadingMember?.process?.replica.configuration.contains(member.id) ?? false else {
            return nil
        }
        let others = members.filter { $0 !== member && !$0.condition.isHalted }
        let knowing = others.filter { knows($0, that: copy, isOldFor: member) }
        // A sole voter serves without its peers, so one must reach it while it waits for them.
        if knowing.count == others.count, !copy.isOfSoleVoter { return false }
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

    /// Stops the members with stale directories that the next fault could leave undetected.
    func withdrawCopies() {
        for member in members where member.isPartlyDetectable && member.isRunning {
            withdraw(member)
        }
    }

    /// Stops the members with stale directories that a newly started member has no record to
    /// detect.
    func withdrawCopies(unknownTo other: Member) {
        for member in members where member.hasStaleDirectory && member.isRunning {
            if !knows(other, that: member.copy!, isOldFor: member) { withdraw(member) }
        }
    }

    private func withdraw(_ copy: Member) {
        copy.isPartlyDetectable = false
        crash(copy, losesPower: false)
        copy.condition = .halted("its stale directory was withdrawn")
    }

    /// Whether a majority of the voters stays intact without this member.
    ///
    /// The leader's configuration must be committed: an uncommitted one can be lost with the
    /// leader's disk, and the remaining members may not be a majority of the previous one. A
    /// majority must also remain in every configuration in use, committed or not, because the
    /// member with the newest log needs the votes of its own configuration. While staging members
    /// become voters one by one, two voters depend on each other. A membership request may be
    /// pending at any member, so no member is lost until all have ended.
    func mayLose(_ victim: Member) -> Bool {
        guard let leader = leadingMember,
            clients.membershipRequests.values.allSatisfy({ $0 < now }),
            leader.process!.replica.configurationIndex <= leader.process!.replica.appliedIndex,
            !membership(at: leader).members.contains(where: { $0.role == .staging }),
            members.allSatisfy({ $0.isRunning || $0.condition.isHalted })
        else { return false }
        return runningMembers.allSatisfy { member in
            // Count the victim as a voter, because its promotion may be in flight.
            let voters = Set(member.process!.replica.configuration.voters + [victim.id])
            let lost = voters.count {
                let voter = members[Int($0) - 1]
                return voter === victim || !voter.isTrustworthy || voter.condition.isHalted
            }
            return lost <= max(0, voters.count - 1) / 2
        }
    }

    /// Delivers a peer's record of a member's directory, as the first message on a connection.
    func introduce(_ peer: Int, to member: Member) {
        guard let connection = network.connection(member.position, peer),
            member.introductions.updateValue(connection, forKey: peer) != connection
        else { return }
        deliverRecord(of: member, by: peer)
    }

    func deliverRecord(of member: Member, by peer: Int) {
        guard let record = members[peer].process?.replica.directoryRecord(of: member.id) else {
            return
        }
        deliver(.directoryRecord(record), to: member)
    }

    /// Checks that a restarted member gives each peer an election timeout to report a rollback
    /// before it votes or acknowledges entries. It cannot know whether its directory is stale.
    func checkSilence(of member: Member, sending message: Message) {
        guard let process = member.process, let peer = process.uncheckedPeers.min() else { return }
        switch message.body {
        case .voteResponse, .appendResponse:
            Check.silenceAfterRestart.decided()
            let timeout: Microseconds = scenario.settings.raft.electionTimeoutMicroseconds
            guard member.clock.local(at: now) < process.startedAt + timeout else { return }
            report("StaleDirectoryExclusion", "n\(member.id) does not wait for n\(peer)'s check")
        default: break
        }
    }

    /// Checks a frame that a member with a stale directory sends to a peer that can detect it.
    func checkOutdated(_ member: Member, sending frame: [UInt8], to receiver: Int) {
        guard member.hasStaleDirectory else { return }
        // A peer has no record of a member that it has removed.
        if members[receiver].process?.replica.removedMemberIDs.contains(member.id) == true {
            return
        }
        // Its zone and priority, and denying that it leads, do not depend on the directory. A
        // rejection concerns a request to this process, which has proposed nothing.
        switch try? PeerCodec.decode(frame, from: member.id, to: 0) {
        case .placement, .forwardRejected, .memberRejected:
            Exemption.harmlessFrameOfStaleDirectory.applies()
            return
        case .leaseResponse(let response): if case .notLeader = response.outcome { return }
        case .raft, .forward, .leaseRequest, .memberRequest, .snapshotRequest, .leaderHold,
            .steppedDown, .majorityApplied, .applied, nil:
            break
        }
        report("StaleDirectoryExclusion", "\(member.id) participates with a stale directory")
    }
}
