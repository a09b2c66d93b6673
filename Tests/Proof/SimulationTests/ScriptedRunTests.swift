import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import Testing

@testable import MartletReplica
@testable import MartletSimulation

/// Rare histories in which the simulator must not report a false violation or inject an
/// unsurvivable fault.
@Suite("A scripted simulation run")
struct ScriptedRunTests {
    /// Runs three members under load, then rolls a follower back to a stale copy of its directory.
    private func runWithStaleCopy() throws -> (SimulationRun, leader: Member, victim: Member) {
        var scenario = Scenario()
        scenario.members = 3
        (scenario.settings.snapshotEntries, scenario.settings.reportMicroseconds) = (20, 500_000)
        let simulation = SimulationRun(seed: 1, scenario: scenario)
        simulation.runUntil(4_000_000)
        let leader = try #require(simulation.leadingMember)
        let victim = try #require(simulation.members.first { $0 !== leader })
        simulation.copyDirectory(of: victim)
        simulation.runUntil(10_000_000)
        try #require(simulation.rollBackDirectory(of: victim) && simulation.violation == nil)
        return (simulation, leader, victim)
    }

    @Test("a lagging member may end a watch stream after the events that it has queued")
    func sheddingBehindBacklog() {
        let simulation = SimulationRun(seed: 880_270_113)
        simulation.runUntil(16_000_000)
        #expect(simulation.violation == nil)
    }

    @Test("a lease may expire late if the leader has applied its grant late")
    func lateGrant() {
        #expect(SimulationRun(seed: 2_027_028_407).run().violation == nil)
    }

    @Test("the recovery's probes leave a slow link room to catch up")
    func probesBehindBacklog() {
        #expect(SimulationRun(seed: 2_027_032_864).run().violation == nil)
    }

    @Test("the majority serves once a broken leader's delayed heartbeats have ended")
    func delayedHeartbeats() {
        #expect(SimulationRun(seed: 2_027_096_269).run().violation == nil)
    }

    @Test("a hand-over at the end of the recovery is no lack of a leader")
    func handOverAtDeadline() throws {
        var scenario = Scenario()
        scenario.members = 2
        let simulation = SimulationRun(seed: 1, scenario: scenario)
        simulation.runUntil(4_000_000)
        simulation.heal()
        simulation.runUntil(8_000_000)
        simulation.deliver(.transferLeadership(to: nil), to: try #require(simulation.healedLeader))
        while simulation.healedLeader != nil {
            try #require(simulation.now < 9_000_000)
            simulation.runUntil(simulation.now + 10)
        }
        simulation.checkRecovery()
        #expect(simulation.violation == nil)
    }

    @Test(
        "only a probe that the quota has rejected gets more time, and only its own timeout",
        arguments: [false, true])
    func quotaRetries(isRejected: Bool) throws {
        var scenario = Scenario()
        scenario.members = 1
        let simulation = SimulationRun(seed: 1, scenario: scenario)
        simulation.runUntil(4_000_000)
        // The member serves the read, but never finishes the write.
        simulation.members[0].diskStallsUntil = 1_000_000_000
        simulation.heal()
        simulation.runUntil(5_000_000)
        try #require(simulation.recovery?.owed(by: 0) == [.write])
        if isRejected { simulation.recovery?.retryingForQuota = [1] }
        simulation.awaitQuotaRetries()
        let end = 4_000_000 + scenario.settings.requestTimeoutMicroseconds
        #expect(simulation.now == (isRejected ? end : 5_000_000))
        simulation.checkRecovery()
        #expect(simulation.violation?.check == "Liveness")
    }

    @Test("a second snapshot at rest, and a second transfer to one peer, are reported")
    func surplus() throws {
        let (resting, sending) = (
            SimulationRun(seed: 1, scenario: Scenario()),
            SimulationRun(seed: 1, scenario: Scenario())
        )
        try #require(resting.run().violation == nil)
        for member in resting.members {
            try member.disk.write(SnapshotName.file(1), offset: 0, bytes: [1])
        }
        resting.checkDirectories()
        #expect(resting.violation?.check == "SingleSnapshot")
        for term: Term in 1...2 {
            sending.sendSnapshot(
                "file", term: term, from: sending.members[0], to: sending.members[1])
        }
        #expect(sending.violation?.check == "SingleTransfer")
    }

    @Test("a member with a stale data directory stops at the handshake of a snapshot transfer")
    func snapshotHello() throws {
        let (simulation, leader, victim) = try runWithStaleCopy()
        let process = try #require(leader.process)
        let file = SnapshotName.file(process.replica.snapshotIndex)
        let snapshot = try #require(leader.readSnapshot(file, term: process.replica.term))
        _ = simulation.receive(snapshot, at: victim)
        #expect(victim.condition.isHalted && simulation.violation == nil)
    }

    @Test("a member with a stale directory may reject a forwarded write, but not forward one")
    func refusal() throws {
        let (simulation, leader, victim) = try runWithStaleCopy()
        let refusal = PeerMessage.forwardRejected(.init(sequences: [1], term: 1, isDiskFull: false))
        simulation.checkOutdated(victim, sending: PeerCodec.encode(refusal), to: leader.position)
        #expect(simulation.violation == nil)
        let forward = PeerMessage.forward(term: 1, envelopes: [])
        simulation.checkOutdated(victim, sending: PeerCodec.encode(forward), to: leader.position)
        #expect("\(simulation.violation as Any)".contains("participates with a stale directory"))
    }

    @Test(
        "a member whose stale directory few peers can detect is stopped before the final partition")
    func finalPartition() throws {
        let (simulation, _, victim) = try runWithStaleCopy()
        victim.isPartlyDetectable = true
        simulation.heal()
        #expect(victim.condition.isHalted)
    }

    @Test("a restart waits for the peers although a start is unrecorded", arguments: [true, false])
    func unrecordedStart(isDiskFull: Bool) throws {
        let simulation = SimulationRun(seed: 1, scenario: Scenario())
        let member = simulation.members[0]
        func waits() -> Bool { member.process!.replica.staleDirectoryCheck.silentUntil > 0 }
        #expect(!waits())
        simulation.runUntil(4_000_000)
        simulation.crash(member, losesPower: false)
        if isDiskFull {
            member.disk.capacity = member.disk.usedBytes
        } else {
            try member.disk.remove("starts")
        }
        simulation.start(member)
        let starts = try StartRecord.load(from: &member.disk).startIDs
        try #require(member.isRunning && starts.count == 1)
        #expect(waits())
    }

    @Test("no disk is corrupted that a stopped leader's uncommitted configuration needs")
    func rotAfterRemoval() throws {
        var scenario = Scenario()
        scenario.members = 3
        let simulation = SimulationRun(seed: 1, scenario: scenario)
        simulation.runUntil(4_000_000)
        let leader = try #require(simulation.leadingMember)
        let others = simulation.members.filter { $0 !== leader }
        #expect(simulation.isMajorityIntact(without: others[0]))
        let remaining = simulation.membership(at: leader).members.filter { $0.id != others[1].id }
        let record = MembershipRecord(members: remaining, removedIDs: [others[1].id])
        simulation.sendOperatorRequest(.changeMembership, record.encode(), at: leader)
        try #require(leader.process?.replica.configuration.voters.count == 2)
        simulation.crash(leader, losesPower: false)
        #expect(!simulation.isMajorityIntact(without: others[0]))
    }

    @Test("no member is lost while a request to remove another is in flight")
    func lossDuringRemoval() throws {
        var scenario = Scenario()
        scenario.members = 3
        let simulation = SimulationRun(seed: 1, scenario: scenario)
        simulation.runUntil(4_000_000)
        let leader = try #require(simulation.leadingMember)
        let others = simulation.members.filter { $0 !== leader }
        #expect(simulation.mayLose(others[0]))
        var body: [UInt8] = []
        WireWriter.appendUInt64(1, others[1].id, to: &body)
        simulation.sendOperatorRequest(.member(.remove), body, at: others[1])
        try #require(leader.process?.replica.configuration.voters.count == 3)
        #expect(!simulation.mayLose(others[0]))
    }

    @Test("the healed majority includes a member whose promotion is pending")
    func promotion() throws {
        var scenario = Scenario.steady(seed: 1)
        scenario.members = 1
        scenario.network.minDelayMicroseconds = 10_000
        scenario.network.maxDelayMicroseconds = 10_000
        let simulation = SimulationRun(seed: 1, scenario: scenario)
        while simulation.leadingMember?.process?.replica.heldChange != .promote(id: 2) {
            try #require(simulation.now < scenario.faultMicroseconds && simulation.violation == nil)
            simulation.runUntil(simulation.now + 1_000)
        }
        let voters = simulation.leadingMember?.process?.replica.configuration.voters
        #expect(voters == [1])
        for _ in 0..<20 { #expect(simulation.chooseMajority() == [0, 1]) }
    }
}
