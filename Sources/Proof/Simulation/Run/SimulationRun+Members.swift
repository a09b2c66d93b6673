import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// The life cycle of members: creation, start, crash and restart.
extension SimulationRun {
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
        member.disk.physicalSectorBytes =
            scenario.disk.physicalSectorBytes ?? scenario.settings.log.sectorByteCount
        member.disk.failuresPerMillion = scenario.disk.failuresPerMillion
        if scenario.machine.upgradeEveryMicroseconds > 0 {
            // Only the newer release can join a cluster.
            if cluster == nil { member.clusterVersion = scenario.machine.olderClusterVersion }
            if cluster == nil, faults.random.chance(200) {
                member.versionLimit = UInt8(scenario.machine.olderClusterVersion)
            }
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
        let allowed: UInt32 = min(member.clusterVersion, UInt32(member.versionLimit ?? .max))
        member.highestVersionEver = max(member.highestVersionEver, allowed)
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
            maxSortedKeys: scenario.maxSortedKeys, now: member.clock.local(at: now))
        if configurations[member.id] != nil, let process = member.process {
            process.uncheckedPeers = Set(process.replica.configuration.members).subtracting([
                member.id
            ])
        }
        log("n\(member.id) starts with \(count) entries\(torn)")
        deliver(wallClock(of: member), to: member)
        deliver(.start, to: member)
        scheduleFileCheck(of: member)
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
        log("n\(member.id) fails to start: \(error)")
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
        log("n\(member.id) \(losesPower ? "loses power" : "is killed")")
        finishHalfway(member)
        member.process = nil
        member.condition = .down
        member.pausedUntil = 0
        for event in member.deferredEvents {
            // Let the sender of a deferred snapshot see the transfer fail.
            if case .transferEnds = event { schedule(event, in: 0) }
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
}
