import EtcdMessages
import EtcdWire
import KVCore
import MartletRaftCore
import Testing

@testable import MartletReplica
@testable import MartletSimulation

/// Each test gives a check the behaviour that it forbids, and the nearest behaviour that it allows.
@Suite("The simulator's overload and staleness checks")
struct OverloadCheckTests {
    private let world: SimulationRun
    private let leader: Member

    init() throws {
        var scenario = Scenario()
        scenario.members = 3
        world = SimulationRun(seed: 1, scenario: scenario)
        world.runUntil(4_000_000)
        leader = try #require(world.leadingMember)
    }

    private func call(_ request: SimulatedRequest.Operation) -> SimulatedRequest {
        let call = SimulatedRequest(
            id: 1 << 40, session: 0, operation: request, invokedAt: world.now,
            member: leader.position, boot: leader.boot, floor: 0, compactionFloor: 0)
        world.clients.requests[call.id] = call
        return call
    }

    @Test("a large range must not be served while the memory budget is full")
    func fullBudget() {
        let range = call(.range(Etcdserverpb_RangeRequest()))
        leader.process?.isMemoryFull = true
        world.checkMemoryBudget(serving: range.id, [1], at: leader)
        #expect(world.violation == nil)
        world.checkMemoryBudget(serving: range.id, nil, at: leader)
        #expect("\(world.violation as Any)".contains("MemoryBudget"))
    }

    @Test("no range may be served to a paused connection")
    func pausedConnection() {
        let range = call(.range(Etcdserverpb_RangeRequest()))
        leader.process?.pausedClients = [SimulationRun.client(ofSession: 1)]
        world.checkMemoryBudget(serving: range.id, [1], at: leader)
        #expect(world.violation == nil)
        leader.process?.pausedClients = [SimulationRun.client(ofSession: 0)]
        world.checkMemoryBudget(serving: range.id, [1], at: leader)
        #expect("\(world.violation as Any)".contains("MemoryBudget"))
    }

    @Test("a failover may fail a write early only after a snapshot")
    func failover() throws {
        let put = call(.put(Etcdserverpb_PutRequest()))
        #expect(throws: Violation.self) {
            try world.checkFailover(of: put, .timeoutDueToLeaderFailure, at: leader)
        }
        leader.process?.lastSnapshotReceived = world.now
        try world.checkFailover(of: put, .timeoutDueToLeaderFailure, at: leader)
    }

    @Test("a write must not be sent after its cancellation")
    func cancellation() {
        let put = call(.put(Etcdserverpb_PutRequest()))
        let entry = Envelope.encode(kind: .put, origin: Replica.noOrigin, body: put.body)
        let frame = PeerCodec.encode(.forward(term: 1, envelopes: [entry]))
        world.checkStaleness(of: frame, sentBy: leader)
        #expect(world.violation == nil)
        world.cancel(put.id)
        world.checkStaleness(of: frame, sentBy: leader)
        #expect(world.violation?.check == "Cancellation")
    }

    @Test("a leader must not claim more than a majority has applied")
    func majority() {
        world.checkStaleness(of: PeerCodec.encode(.majorityApplied(1)), sentBy: leader)
        #expect(world.violation == nil)
        world.checkStaleness(of: PeerCodec.encode(.majorityApplied(1 << 40)), sentBy: leader)
        #expect(world.violation?.check == "MajorityApplied")
    }

    @Test("a follower that lacks an index for too long must send its clients away")
    func shedding() {
        world.recordMajorityApplied(
            world.members[(leader.position + 1) % 3], 1 << 40, by: leader.position)
        world.runUntil(world.now + 3_000_000)
        #expect(world.violation == nil)
        world.runUntil(world.now + 10_000_000)
        #expect(world.violation?.check == "Shedding")
    }

    @Test("a backup must have every acknowledged write")
    func backup() throws {
        let revision = leader.process!.replica.revision
        world.clients.backups = [1: revision, 2: revision + 1]
        try world.checkBackup(1, .success([]), at: leader)
        #expect(throws: Violation.self) { try world.checkBackup(2, .success([]), at: leader) }
    }

    @Test("only a member that is cut off from the quorum may save an outdated backup")
    func backupWithoutQuorum() throws {
        let failure = RequestFailure(.timeout)
        world.clients.backups = [1 << 40: .max, 1 << 41: .max]
        #expect(throws: Violation.self) {
            try world.checkBackup(1 << 40, .failure(failure), at: leader)
        }
        let follower: Member = world.members[(leader.position + 1) % 3]
        #expect(world.reachesQuorum(follower))
        world.cut([leader.position], from: [follower.position], bothWays: true, for: 9_000_000)
        world.runUntil(world.now + 5_000_000)
        let isAllowed: Bool? = follower.process?.replica.allowsBackup(after: failure)
        #expect(isAllowed == true)
        try world.checkBackup(1 << 41, .failure(failure), at: follower)
    }

    @Test("a lagging follower must send its clients away")
    func lateShedding() {
        let others: [Member] = world.members.filter { $0 !== leader }
        world.recordMajorityApplied(others[0], 1 << 40, by: leader.position)
        world.runUntil(world.now + 13_000_000)
        #expect(world.violation?.check == "Shedding")
    }

    @Test("a leader may report only an index that a majority has applied")
    func falseMajority() {
        for member in world.members { member.highestApplied = member === leader ? .max : 0 }
        world.checkStaleness(of: PeerCodec.encode(.majorityApplied(1)), sentBy: leader)
        #expect(world.violation?.check == "MajorityApplied")
    }

    @Test("committed entries may wait only for work in progress")
    func applyProgress() throws {
        try SimulationRun.checkApplyProgress(lag: 1, isWaiting: true)
        #expect(throws: Violation.self) {
            try SimulationRun.checkApplyProgress(lag: 1, isWaiting: false)
        }
    }

    @Test("the extensions must show nothing to a caller without permission")
    func extensionRead() throws {
        var scenario = Scenario()
        scenario.work.weights.users = 20
        let world = SimulationRun(seed: 1, scenario: scenario)
        world.runUntil(10_000_000)
        try #require(world.clients.oracle.model.users.isEnabled)
        let floor = world.clients.oracle.users.newest
        world.clients.extensionReads = [
            1: .init(kind: .history, caller: Clients.root, usersFloor: floor),
            2: .init(kind: .history, caller: nil, usersFloor: floor),
        ]
        try world.checkExtensionRead(1, .success([]))
        #expect(throws: Violation.self) { try world.checkExtensionRead(2, .success([])) }
    }

    @Test("a purge succeeds only if it was committed with permission")
    func purge() throws {
        world.clients.purges = [
            1: .sent, 2: .committed(denial: .permissionDenied), 3: .committed(denial: nil),
        ]
        #expect(throws: Violation.self) { try world.checkPurge(1, .success([])) }
        #expect(throws: Violation.self) { try world.checkPurge(2, .success([])) }
        #expect(throws: Violation.self) {
            try world.checkPurge(3, .failure(RequestFailure(.permissionDenied)))
        }
        try world.checkPurge(2, .failure(RequestFailure(.permissionDenied)))
        try world.checkPurge(3, .success([]))
    }
}
