import EtcdMessages
import EtcdWire
import KVCore
import RaftCore
import Testing

@testable import Replica
@testable import Simulation

/// Each test gives a check the behaviour that it forbids, and the nearest behaviour that it allows.
@Suite("The simulator's overload checks")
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
