import EtcdMessages
import EtcdWire
import Foundation
import KVCore
import MartletRaftCore
import MartletReplica
import SwiftProtobuf
import Testing

@testable import MartletSimulation

/// The oracle must detect members that disclose data without permission or deny a permitted
/// request.
@Suite("The oracle's permission checks") struct UserOracleTests {
    private var oracle = Oracle(leases: LeaseOracle(driftPerMillion: 0))
    private var index: LogIndex = 0
    private var nextID: SimulatedRequestID = 1

    private static let ann = Principal(name: Array("ann".utf8), authRevision: 100)

    /// Creates a cluster with the users root and ann, and the keys `a` and `b`. Ann may read and
    /// write only `a`.
    init() throws {
        try commit(
            .clusterVersion, ClusterVersionRecord(clusterVersion: 3, quotaBytes: .max).encode(), nil
        )
        for key in ["a", "b"] { try commit(put(key)) }
        let (root, ann) = (AuthState.root, Self.ann.name)
        for change: AuthChange in [
            .addUser(root, passwordHash: [1]), .grantRole(root, user: root),
            .addUser(ann, passwordHash: [1]), .addRole([1]), .grantRole([1], user: ann),
            .grantPermission(Permission(.readWrite, key: Array("a".utf8)), role: [1]), .enable,
        ] { try acknowledge(change) }
    }

    private func put(_ key: String) -> SimulatedRequest.Operation {
        .put(
            Etcdserverpb_PutRequest.with {
                $0.key = Data(key.utf8)
                $0.value = Data(key.utf8)
            })
    }

    private func get(_ key: String, serializable: Bool = false) -> SimulatedRequest.Operation {
        .range(
            Etcdserverpb_RangeRequest.with {
                $0.key = Data(key.utf8)
                $0.serializable = serializable
            })
    }

    private mutating func call(_ request: SimulatedRequest.Operation, _ principal: Principal? = ann)
        -> SimulatedRequest
    {
        defer { nextID += 1 }
        return SimulatedRequest(
            id: nextID, session: 0, operation: request, invokedAt: 0, member: 0, boot: 1, floor: 1,
            compactionFloor: 0, principal: principal, usersFloor: oracle.acknowledgedUsers)
    }

    private mutating func commit(
        _ kind: EntryKind, _ body: [UInt8], _ principal: Principal?
    ) throws {
        index += 1
        let entry = Envelope.encode(
            kind: kind, origin: Origin(member: 1, boot: 1, sequence: principal == nil ? 0 : index),
            authRevision: principal?.authRevision ?? 0, user: principal?.name[...] ?? [], body: body
        )
        try oracle.committed(
            entry, at: LogPosition(index: index, term: 1, chain: index), now: 0)
    }

    @discardableResult
    private mutating func commit(
        _ request: SimulatedRequest.Operation, by principal: Principal? = Clients.root
    ) throws -> SimulatedRequest {
        let call = call(request, principal)
        try commit(
            {
                switch request {
                case .users: .auth
                case .put: .put
                case .grant: .leaseGrant
                default: preconditionFailure("no test commits this kind of request")
                }
            }(), call.body, principal)
        return call
    }

    private mutating func acknowledge(_ change: AuthChange) throws {
        let call = try commit(.users(change))
        let revision = oracle.model.revision
        try oracle.succeeded(
            call,
            Etcdserverpb_AuthEnableResponse.with { $0.header.revision = revision }.serializedBytes()
        )
    }

    private func answer(_ key: String) throws -> [UInt8] {
        let model = oracle.model
        return try Etcdserverpb_RangeResponse.with {
            $0.header.revision = model.revision
            $0.kvs = model.values(Array(key.utf8), [], at: model.revision).map(\.message)
            $0.count = Int64($0.kvs.count)
        }.serializedBytes()
    }

    private func notices(_ step: (inout UserOracleTests) throws -> Void) throws -> Bool {
        var copy = self
        do { try step(&copy) } catch is Violation { return true }
        return false
    }

    @Test("a read that succeeds without permission is detected") mutating func reads() throws {
        let own = call(get("a"))
        try oracle.succeeded(own, answer("a"))
        let foreign = call(get("b"))
        #expect(try notices { try $0.oracle.succeeded(foreign, answer("b")) })
        let nobody = call(get("a"), nil)
        #expect(try notices { try $0.oracle.succeeded(nobody, answer("a")) })
        // A read that overlaps a permission change may get either result. A later read may get only
        // the new one.
        let permission = Permission(.read, key: Array("b".utf8))
        let before = call(get("b"))
        try acknowledge(.grantPermission(permission, role: [1]))
        try oracle.succeeded(before, answer("b"))
        try acknowledge(.revokePermission(key: permission.key, rangeEnd: [], role: [1]))
        let behind = call(get("b"))
        #expect(try notices { try $0.oracle.succeeded(behind, answer("b")) })
        // A serializable read may reach a member that has not applied the change yet.
        let past = call(get("b", serializable: true))
        try oracle.succeeded(past, answer("b"))
    }

    @Test("the denial of a permitted request is detected") mutating func refusals() throws {
        let denied = RequestFailure(.permissionDenied, detail: "")
        let own = call(get("a"))
        #expect(try notices { try $0.oracle.failed(own, denied) })
        let foreign = call(get("b"))
        try oracle.failed(foreign, denied)
        let write = try commit(put("b"), by: Self.ann)
        try oracle.failed(write, denied)
        let allowed = try commit(put("a"), by: Self.ann)
        #expect(try notices { try $0.oracle.failed(allowed, denied) })
        let unlogged = call(put("a"))
        #expect(
            try notices {
                try $0.oracle.failed(unlogged, RequestFailure(.invalidAuthToken, detail: ""))
            })
    }

    @Test("a renewal may get either verdict only if its own verdict changed while it was in flight")
    mutating func renewals() throws {
        try commit(.grant(lease: 1_000, seconds: 10))
        let (before, after) = (call(.keepAlive(lease: 1_000)), call(.keepAlive(lease: 1_000)))
        let denied = RequestFailure(.permissionDenied)
        let renewed: [UInt8] = try Etcdserverpb_LeaseKeepAliveResponse.with {
            ($0.header.revision, $0.ttl) = (1, 10)
        }.serializedBytes()
        oracle.invoked(before)
        try commit(put("b"))
        #expect(try notices { try $0.oracle.failed(before, denied) })
        try commit(.put(.with { ($0.key, $0.lease) = (Data("b".utf8), 1_000) }))
        #expect(try !notices { try $0.oracle.failed(before, denied) })
        try oracle.succeeded(before, renewed)
        oracle.invoked(after)
        try commit(put("a"))
        #expect(try notices { try $0.oracle.succeeded(after, renewed) })
    }

    @Test("a watch that outlives its permission, or is cancelled while permitted, is detected")
    mutating func watches() throws {
        func response(
            _ change: (inout Etcdserverpb_WatchResponse) -> Void
        ) -> Etcdserverpb_WatchResponse {
            var response = Etcdserverpb_WatchResponse()
            response.header.revision = oracle.model.revision
            change(&response)
            return response
        }
        var watch = WatchOracle(.init(key: Array("a".utf8), end: []), start: 0)
        watch.principal = Self.ann
        var stream = WatchStreamOracle()
        stream.didRequest(watch)
        try stream.received(
            response { $0.created = true }, model: oracle.model, users: oracle.users)
        let end = response {
            $0.canceled = true
            $0.cancelReason = EtcdError.permissionDenied.watchReason
        }
        #expect(throws: Violation.self) {
            var copy = stream
            try copy.received(end, model: oracle.model, users: oracle.users)
        }
        try acknowledge(.revokePermission(key: Array("a".utf8), rangeEnd: [], role: [1]))
        try commit(put("a"))
        let changes = oracle.model.changes(at: oracle.model.revision)
        let event = response {
            $0.events = changes.map { change in Mvccpb_Event.with { $0.kv = change.version.message }
            }
        }
        #expect(throws: Violation.self) {
            var copy = stream
            try copy.received(event, model: oracle.model, users: oracle.users)
        }
        #expect(throws: Violation.self) { try stream.checkComplete(oracle.model, oracle.users) }
        try stream.received(end, model: oracle.model, users: oracle.users)
    }
}
