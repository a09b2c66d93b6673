import KVCore
import MartletRaftCore

/// The fault profiles that some seeds add. Each produces histories that are otherwise rare.
extension Scenario {
    mutating func drawFaultProfiles(_ random: inout RandomStream) {
        if random.chance(350) { addElectionStorms(&random) }
        if random.chance(200) { takeTinySnapshots(&random) }
        if random.chance(250) { slowDownDisk(&random) }
        if random.chance(150) { work.bulkPermille = random.draw(UInt64(50)...400) }
        if random.chance(120) { stressLeases(&random) }
        if random.chance(250) { addUnreliableFrameTypes(&random) }
        if random.chance(450) { drawTargetedFaults(&random) }
        if random.chance(150) { forkLogs(&random) }
        if random.chance(200) { targetDisks(&random) }
        if random.chance(80) { changeLeadersWhileSnapshotsTravel(&random) }
        if random.chance(50) { keepOnlyFrameLoss(&random) }
        machine.endsWithRemoval = random.chance(150)
        work.seeksDeposed = random.chance(300)
    }

    /// Election storms: the leader changes several times per second, and deposed leaders keep
    /// unreplicated entries.
    private mutating func addElectionStorms(_ random: inout RandomStream) {
        shortenElections(&random)
        network.faultEveryMicroseconds = random.draw(UInt64(100_000)...800_000)
        machine.crashEveryMicroseconds = random.draw(UInt64(300_000)...2_000_000)
        machine.pauseEveryMicroseconds = random.draw(UInt64(300_000)...2_000_000)
        work.requestsPerSecond = 40
        // Each second has many more events than usual, so the run is shorter.
        faultMicroseconds = 30_000_000
    }

    private mutating func shortenElections(_ random: inout RandomStream) {
        settings.raft.electionTimeoutMicroseconds = random.draw(UInt64(100_000)...300_000)
        settings.raft.heartbeatIntervalMicroseconds =
            settings.raft.electionTimeoutMicroseconds / random.draw(UInt64(4)...8)
    }

    /// Tiny snapshots: members snapshot every few entries and retain almost no log, so any lagging
    /// follower needs a snapshot.
    private mutating func takeTinySnapshots(_ random: inout RandomStream) {
        settings.snapshotEntries = random.draw(UInt64(1)...8)
        settings.retainedEntries = random.draw(UInt64(0)...2)
        disk.snapshotMicroseconds = 500...random.draw(UInt64(1_000)...300_000)
        if random.chance(600) {
            network.lostResponsesEveryMicroseconds = random.draw(UInt64(300_000)...2_000_000)
            settings.raft.maxMessageEntries = random.draw(1...3)
            settings.raft.maxInflightMessages = random.draw(3...16)
            work.sessions += 6
        }
        if random.chance(500) {
            network.snapshotMicroseconds = 1_000...random.draw(UInt64(30_000)...1_000_000)
            disk.removalFactor = random.draw(1...30)
        }
    }

    /// Forks: leaders are repeatedly partitioned in the middle of replication.
    private mutating func forkLogs(_ random: inout RandomStream) {
        network.forksEveryMicroseconds = random.draw(UInt64(300_000)...2_000_000)
        settings.raft.maxMessageEntries = random.draw(1...3)
        work.sessions += 6
        if random.chance(500) { shortenElections(&random) }
        if random.chance(500) { settings.log.maxBatchPayloadBytes = random.draw(1...400) }
    }

    /// One slow log: a member writes slowly and in small batches. Its writes queue up, and the
    /// others commit entries that it has not written.
    private mutating func slowDownDisk(_ random: inout RandomStream) {
        disk.slowMember = random.index(members)
        disk.slowFactor = random.draw(UInt64(5)...300)
        settings.log.maxBatchPayloadBytes = random.draw(1...400)
        if random.chance(300) { forkLogs(&random) }
    }

    /// Many leases with frequent checkpoints, under frequent leader changes.
    private mutating func stressLeases(_ random: inout RandomStream) {
        shortenElections(&random)
        machine.jumps = false
        machine.driftPerMillion = 0
        machine.transferEveryMicroseconds = random.draw(UInt64(500_000)...3_000_000)
        settings.leaseCheckpointMicroseconds = random.draw(UInt64(1_000_000)...3_000_000)
        work.weights.grant = 40
        work.weights.keepAlive = 40
        if random.chance(500) {
            // Revoke many leases before they expire.
            work.weights.revoke = 40
            work.requestsPerSecond = 60
        }
        targetedFaults.append(
            TargetedFault(
                trigger: .checkpointsLeases,
                action: random.chance(500) ? .crash : .transferLeadership))
    }

    /// Unreliable frame types: some types are lost or delayed more often than the rest.
    private mutating func addUnreliableFrameTypes(_ random: inout RandomStream) {
        let kinds = Array(UInt8(1)...11) + Array(UInt8(32)...35)
        network.unreliableKinds = Array(random.shuffled(kinds).prefix(random.draw(1...3)))
        network.unreliablePermille = random.draw(UInt64(50)...600)
        network.unreliableMicroseconds = random.draw(UInt64(20_000)...2_000_000)
    }

    private mutating func drawTargetedFaults(_ random: inout RandomStream) {
        for fault in random.shuffled(TargetedFault.all).prefix(random.draw(1...3)) {
            targetedFaults.append(fault)
            switch fault.trigger {
            case .changesMembership:
                machine.membershipEveryMicroseconds = random.draw(UInt64(1_000_000)...4_000_000)
            case .transfersLeadership:
                machine.transferEveryMicroseconds = random.draw(UInt64(1_000_000)...4_000_000)
            default: break
            }
        }
        targetedFaultPauseElectionTimeouts = random.draw(UInt64(2)...10)
    }

    /// Crashes between disk states: faults hit while one file replaces another. Segments are small,
    /// and snapshots and power-loss probes are frequent.
    private mutating func targetDisks(_ random: inout RandomStream) {
        targetedFaults += random.shuffled(TargetedFault.diskFaults).prefix(random.draw(1...3))
        targetedFaultPauseElectionTimeouts = random.draw(UInt64(1)...5)
        if settings.snapshotEntries > 30 { takeTinySnapshots(&random) }
        if disk.slowMember == nil, random.chance(500) { slowDownDisk(&random) }
        if random.chance(750) { leaveMembersBehind(&random) }
        settings.log.segmentByteCount = 16 << 10
        disk.probePermille = 25
    }

    /// Lagging members: links fail so often that some member always needs a snapshot.
    private mutating func leaveMembersBehind(_ random: inout RandomStream) {
        network.faultEveryMicroseconds = random.draw(UInt64(100_000)...1_000_000)
        work.requestsPerSecond = 40
    }

    /// A leader transfers leadership while sending a snapshot, and its successor may send the same
    /// one.
    private mutating func changeLeadersWhileSnapshotsTravel(_ random: inout RandomStream) {
        takeTinySnapshots(&random)
        leaveMembersBehind(&random)
        targetedFaults.append(TargetedFault(trigger: .sendsSnapshot, action: .transferLeadership))
        targetedFaultPauseElectionTimeouts = 1
        network.snapshotMicroseconds = 1_000...random.draw(UInt64(30_000)...300_000)
        disk.removalFactor = random.draw(10...100)
    }

    /// Late responses: acknowledgements and votes arrive after their leader is deposed or
    /// re-elected.
    mutating func delayResponses(_ random: inout RandomStream) {
        members = 5
        network.keepsOrder = false
        network.heldPermille = random.draw(UInt64(20)...300)
        forkLogs(&random)
    }

    /// A new leader is partitioned from all voters, while learners still respond.
    mutating func listenToLearners(_ random: inout RandomStream) {
        learners = random.draw(1...2)
        targetedFaults.append(TargetedFault(trigger: .becomesLeader, action: .leftWithLearners))
        targetedFaultPauseElectionTimeouts = random.draw(UInt64(5)...20)
    }

    /// Thousands of keys, loaded a hundred at a time.
    mutating func growMap(_ random: inout RandomStream) {
        work.keys = random.chance(300) ? random.draw(3_000...6_000) : random.draw(100...600)
        work.loadPermille = 700
        settings.maxTxnOperations = 128
        settings.store = StoreLimits()
        settings.directRange.visits = random.draw(1...work.keys)
        settings.snapshotEntries = random.draw(UInt64(100)...1_000)
        settings.raft.maxUncommittedBytes = 1 << 20
        // An entry must fit into a segment.
        settings.log.segmentByteCount = 64 << 10
        disk.probePermille = 1
        disk.fillsEveryMicroseconds = 0
    }

    /// The only fault is the loss of frames.
    private mutating func keepOnlyFrameLoss(_ random: inout RandomStream) {
        network.lossPermille = random.draw(UInt64(10)...200)
        network.keepsOrder = true
        network.duplicationPermille = 0
        network.replayPermille = 0
        network.faultEveryMicroseconds = 0
        network.unreliableKinds = [32]  // Forwarded writes.
        network.unreliablePermille = random.draw(UInt64(0)...500)
        network.lostResponsesEveryMicroseconds = 0
        network.forksEveryMicroseconds = 0
        settings.raft.electionTimeoutMicroseconds = 1_000_000
        settings.raft.heartbeatIntervalMicroseconds = 100_000
        machine.crashEveryMicroseconds = 0
        machine.pauseEveryMicroseconds = 0
        machine.transferEveryMicroseconds = 0
        machine.membershipEveryMicroseconds = 0
        machine.jumps = false
        disk.failuresPerMillion = 0
        targetedFaults = []
    }
}
