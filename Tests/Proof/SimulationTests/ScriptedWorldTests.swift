import EtcdWire
import DurableLog
import KVCore
import RaftCore
import Testing

@testable import Replica
@testable import Simulation

/// Rare histories in which the simulator must not report a false violation or inject an
/// unsurvivable fault.
@Suite("A scripted simulation run")
struct ScriptedWorldTests {
    /// Runs three members under load, then rolls a follower back to a stale copy of its directory.
    private func worldWithCopy() throws -> (World, leader: Member, victim: Member) {
        var scenario = Scenario()
        scenario.members = 3
        (scenario.settings.snapshotEntries, scenario.settings.reportMicroseconds) = (20, 500_000)
        let world = World(seed: 1, scenario: scenario)
        world.runUntil(4_000_000)
        let leader = try #require(world.leadingMember)
        let victim = try #require(world.members.first { $0 !== leader })
        world.copyDirectory(of: victim)
        world.runUntil(10_000_000)
        try #require(world.bringBackCopy(of: victim) && world.violation == nil)
        return (world, leader, victim)
    }

    @Test("the hello of a snapshot transfer stops a member with a stale directory")
    func snapshotHello() throws {
        let (world, leader, victim) = try worldWithCopy()
        let process = try #require(leader.process)
        world.transfer(
            SnapshotName.file(process.replica.snapshotIndex), term: process.replica.term,
            from: leader, boot: leader.boot, to: victim, .installer)
        #expect(victim.condition.isHalted && world.violation == nil)
    }

    @Test("a member with a stale directory may reject a forwarded write, but not forward one")
    func refusal() throws {
        let (world, leader, victim) = try worldWithCopy()
        let refusal = PeerMessage.forwardRefused(.init(sequences: [1], reason: nil))
        world.checkOutdated(victim, sending: PeerCodec.encode(refusal), to: leader.position)
        #expect(world.violation == nil)
        let forward = PeerMessage.forward(term: 1, envelopes: [])
        world.checkOutdated(victim, sending: PeerCodec.encode(forward), to: leader.position)
        #expect("\(world.violation as Any)".contains("participates with a stale directory"))
    }

    @Test(
        "a member whose stale directory few peers can detect is stopped before the final partition")
    func finalPartition() throws {
        let (world, _, victim) = try worldWithCopy()
        victim.isBarelyNoticed = true
        world.heal()
        #expect(victim.condition.isHalted)
    }

    @Test("no disk is corrupted that a stopped leader's uncommitted configuration needs")
    func rotAfterRemoval() throws {
        var scenario = Scenario()
        scenario.members = 3
        let world = World(seed: 1, scenario: scenario)
        world.runUntil(4_000_000)
        let leader = try #require(world.leadingMember)
        let others = world.members.filter { $0 !== leader }
        #expect(world.isMajorityWhole(without: others[0]))
        let remaining = world.membership(at: leader).members.filter { $0.id != others[1].id }
        let record = MembershipRecord(members: remaining, removedIDs: [others[1].id])
        world.operatorCalls(.changeMembership, record.encode(), at: leader)
        try #require(leader.process?.replica.configuration.voters.count == 2)
        world.crash(leader, losesPower: false)
        #expect(!world.isMajorityWhole(without: others[0]))
    }

    @Test("no member is lost while a request to remove another is in flight")
    func lossDuringRemoval() throws {
        var scenario = Scenario()
        scenario.members = 3
        let world = World(seed: 1, scenario: scenario)
        world.runUntil(4_000_000)
        let leader = try #require(world.leadingMember)
        let others = world.members.filter { $0 !== leader }
        #expect(world.mayLose(others[0]))
        var body: [UInt8] = []
        WireWriter.appendUInt64(1, others[1].id, to: &body)
        world.operatorCalls(.member(.remove), body, at: others[1])
        try #require(leader.process?.replica.configuration.voters.count == 3)
        #expect(!world.mayLose(others[0]))
    }

    @Test("the healed majority includes a member whose promotion is pending")
    func promotion() throws {
        var scenario = Scenario.steady(seed: 1)
        scenario.members = 1
        scenario.network.minDelayMicroseconds = 10_000
        scenario.network.maxDelayMicroseconds = 10_000
        let world = World(seed: 1, scenario: scenario)
        while world.leadingMember?.process?.replica.heldChange != .promote(id: 2) {
            try #require(world.now < scenario.faultMicroseconds && world.violation == nil)
            world.runUntil(world.now + 1_000)
        }
        let voters = world.leadingMember?.process?.replica.configuration.voters
        #expect(voters == [1])
        for _ in 0..<20 { #expect(world.chooseMajority() == [0, 1]) }
    }
}
