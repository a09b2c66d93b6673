import EtcdMessages
import Foundation
import KVCore
import SwiftProtobuf
import Testing

@testable import MartletSimulation

@Suite("The simulator's lock checks")
final class LockOracleTests {
    private var oracle = LockOracle()
    private var model = Model()

    /// Queues lease 1 with token 2, and lease 2 with token 3.
    init() throws {
        for lease in Int64(1)...2 {
            try commit(.leaseGrant, Etcdserverpb_LeaseGrantRequest.with { $0.id = lease })
            try write(lease, by: UInt8(lease))
        }
    }

    private func commit(_ kind: EntryKind, _ message: some SwiftProtobuf.Message) throws {
        let body: [UInt8] = try message.serializedBytes()
        let entry: [UInt8] = Envelope.encode(
            kind: kind, origin: Origin(member: 1, boot: 1, sequence: 1), body: body)
        _ = try model.apply(Envelope(decoding: entry), term: 1)
        try oracle.observe(model)
    }

    private func key(_ lease: Int64) -> Data { Data(LockOracle.name + "/\(lease)".utf8) }

    private func write(_ lease: Int64, by request: UInt8) throws {
        var put = Etcdserverpb_PutRequest()
        (put.key, put.value, put.lease) = (key(lease), Data([request]), lease)
        try commit(.put, put)
    }

    private func delete(_ lease: Int64) throws {
        try commit(.deleteRange, Etcdserverpb_DeleteRangeRequest.with { $0.key = key(lease) })
    }

    private func grant(_ lease: Int64) throws {
        try oracle.granted(lease: lease, token: lease + 1, at: model.revision, model)
    }

    private func leave(_ request: UInt8, isInDoubt: Bool = false) throws {
        try oracle.left(value: [request], isInDoubt: isInDoubt, model)
    }

    @Test("only the front is granted, and each token only once")
    func grants() throws {
        #expect(throws: Violation.self) { try self.grant(2) }
        try grant(1)
        oracle.released(token: 2)
        #expect(throws: Violation.self) { try self.grant(1) }
        try delete(1)
        try grant(2)
    }

    @Test("a holder may lose its key only with its lease")
    func tenure() throws {
        try grant(1)
        try commit(.leaseRevoke, Etcdserverpb_LeaseRevokeRequest.with { $0.id = 1 })
        try grant(2)
        #expect(throws: Violation.self) { try self.delete(2) }
    }

    @Test("an ended request may leave only a key in doubt, or one that it took over at the front")
    func cleanUp() throws {
        try leave(1, isInDoubt: true)
        #expect(throws: Violation.self) { try self.leave(1) }
        try write(1, by: 3)
        try leave(3)
        try leave(4)
        #expect(throws: Violation.self) { try self.write(2, by: 4) }
    }

    @Test("a request must wake when its predecessor has gone", arguments: [true, false])
    func progress(losesWatch: Bool) throws {
        var scenario = Scenario()
        (scenario.work.sessions, scenario.settings.log.segmentByteCount) = (0, 64 << 10)
        let world = SimulationRun(seed: 1, scenario: scenario)
        world.runUntil(4_000_000)
        let member: Member = world.members[0]
        let requests: [SimulatedLockRequest] = (0..<2).map { _ in
            let store = SimulatedStoreAccess(world, at: member, client: 1)
            let request = SimulatedLockRequest(lease: 0, store) { _ in }
            request.start()
            world.runUntil(world.now + 1_000_000)
            return request
        }
        if losesWatch { member.process?.watchCallbacks = [:] }
        for _ in 0..<20 {
            requests[1].checkProgress()
            world.runUntil(world.now + 1_000_000)
        }
        #expect(world.violation?.check == (losesWatch ? "LockOracle" : nil))
    }
}
