import EtcdMessages
import EtcdWire
import Foundation
import MartletHTTP2
import MartletProcessSupport
import SwiftProtobuf
import Testing

/// Tests `v3lockpb.Lock` and `v3electionpb.Election` against real members, as etcd clients use
/// them.
@Suite("Locks and elections", .serialized)
struct CoordinationTests {
    /// Expects the request to fail with exactly this message.
    private func expectFailure(_ text: String, _ call: () async throws -> Void) async throws {
        do {
            try await call()
            Issue.record("it succeeded; expected: \(text)")
        } catch let error as GRPCCallError {
            #expect(error.status.message == text)
        }
    }

    // MARK: - Locks

    @Test("waiters acquire a lock in FIFO order, across members")
    func order() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let clients = try await cluster.clients()
        let first = try await clients[0].lock("job", lease: try await clients[0].grant())
        let order = Order()
        var waiters: [Task<Void, any Error>] = []
        for number in 1...5 {
            let client = clients[number % 3]
            let lease = try await client.grant()
            waiters.append(
                Task {
                    let key = try await client.lock("job", lease: lease).key
                    await order.append(number)
                    try await client.unlock(key)
                })
            // Wait until this waiter is queued before starting the next.
            try await eventually("waiter \(number) is queued") {
                try await clients[0].all(prefix: "job/").count == number + 1
            }
        }
        #expect(await order.numbers.isEmpty)
        try await clients[0].unlock(first.key)
        for waiter in waiters { try await waiter.value }
        #expect(await order.numbers == [1, 2, 3, 4, 5])
        #expect(try await clients[0].all(prefix: "job/").isEmpty)
    }

    private actor Order {
        private(set) var numbers: [Int] = []
        func append(_ number: Int) { numbers.append(number) }
    }

    @Test("a lock is released when its holder's lease expires")
    func leaseEnds() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.clients()[0]
        let asked = ContinuousClock.now
        let lease = try await client.grant(seconds: 4)
        _ = try await client.lock("job", lease: lease)
        let next = try await client.lock("job", lease: try await client.grant())
        #expect(next.key != Data("job/\(String(lease, radix: 16))".utf8))
        #expect(ContinuousClock.now - asked > .seconds(3))
    }

    @Test("a waiter that disconnects or times out leaves the queue")
    func givenUp() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let clients = [
            try await cluster.clients()[0], try await cluster.clients()[0],
            try await cluster.clients()[0],
        ]
        let held = try await clients[0].lock("job", lease: try await clients[0].grant())
        // These leases stay alive, so their expiry cannot be what clears the queue.
        let leases = [try await clients[0].grant(), try await clients[0].grant()]
        async let left = clients[1].lock("job", lease: leases[0])
        try await eventually("it waits") { try await clients[0].all(prefix: "job/").count == 2 }
        await clients[1].connection.close()
        _ = try? await left
        do {
            _ = try await clients[2].lock("job", lease: leases[1], timeoutNanoseconds: 200_000_000)
            Issue.record("acquired a lock that was held")
        } catch let error as GRPCCallError {
            #expect(error.status.code == .deadlineExceeded)
        }
        try await eventually("only the holder is left") {
            try await clients[0].all(prefix: "job/").count == 1
        }
        try await clients[0].unlock(held.key)
        _ = try await clients[2].lock("job", lease: try await clients[2].grant())
    }

    @Test("a waiter that retries at another member with the same lease keeps its position")
    func comesBack() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let clients = try await cluster.clients()
        let held = try await clients[0].lock("job", lease: try await clients[0].grant())
        let lease = try await clients[0].grant()
        let lost = Task { try await clients[1].lock("job", lease: lease) }
        try await eventually("it waits") { try await clients[0].all(prefix: "job/").count == 2 }
        let key = "job/\(String(lease, radix: 16))"
        let later = Task { [lease = try await clients[0].grant()] in
            try await clients[0].lock("job", lease: lease)
        }
        try await eventually("another waits") {
            try await clients[0].all(prefix: "job/").count == 3
        }
        let again = Task { try await clients[2].lock("job", lease: lease) }
        try await eventually("the retry has arrived") { try await clients[0].version(of: key) == 2 }
        await clients[1].connection.close()
        _ = try? await lost.value
        try await clients[0].unlock(held.key)
        // Cancelling the first request did not remove the key.
        #expect(try await again.value.key == Data(key.utf8))
        try await clients[2].unlock(Data(key.utf8))
        _ = try await later.value
    }

    @Test("a lock without a lease gets one of 60 seconds, and an unknown lease is an error")
    func leases() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.clients()[0]
        let lock = try await client.lock("job", lease: 0)
        let lease = try #require(
            Int64(String(decoding: lock.key.dropFirst(4), as: UTF8.self), radix: 16))
        var request = LeaseTimeToLiveRequest()
        request.id = lease
        var message: [UInt8] = []
        request.encode(into: &message)
        let response = try Etcdserverpb_LeaseTimeToLiveResponse(
            serializedBytes: try await client.call(.leaseTimeToLive, message))
        #expect(response.grantedTtl == 60)
        try await expectFailure("etcdserver: requested lease not found") {
            _ = try await client.lock("other", lease: 12_345)
        }
        try await expectFailure("unexpected EOF") {
            let stream = client.connection.openStream(GRPCRequest(path: RPCMethod.lock.path))
            stream.finishSending()
            _ = try await stream.receive()
        }
    }

    // MARK: - Elections

    @Test("a leader is elected, proclaims a value and resigns, and the next candidate takes over")
    func election() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let clients = try await cluster.clients()
        try await expectFailure("election: no leader") { _ = try await clients[0].leader("e") }
        let observer = clients[2].connection.openStream(GRPCRequest(path: RPCMethod.observe.path))
        try await observer.send(
            try V3electionpb_LeaderRequest.with { $0.name = Data("e".utf8) }.serializedBytes())
        func observed() async throws -> String {
            let message = try #require(try await observer.receive())
            let response = try V3electionpb_LeaderResponse(serializedBytes: message)
            #expect(response.header.revision >= response.kv.modRevision)
            return String(decoding: response.kv.value, as: UTF8.self)
        }
        let first = try await clients[0].campaign("e", "one", lease: try await clients[0].grant())
        #expect(try await observed() == "one")
        let waiting = Task { [lease = try await clients[1].grant()] in
            try await clients[1].campaign("e", "two", lease: lease)
        }
        try await eventually("a second candidate waits") {
            try await clients[0].all(prefix: "e/").count == 2
        }
        try await clients[0].proclaim("uno", first)
        #expect(try await observed() == "uno")
        let leader = try await clients[1].leader("e")
        #expect(leader.kv.value == Data("uno".utf8))
        #expect(leader.kv.key == first.key)
        #expect(leader.kv.createRevision == first.rev)
        try await clients[0].resign(first)
        let second = try await waiting.value
        #expect(second.rev > first.rev)
        #expect(try await observed() == "two")
        try await expectFailure("election: not leader") {
            try await clients[0].proclaim("still me", first)
        }
        // Resigning again is not an error, and does not affect the current leader.
        try await clients[0].resign(first)
        #expect(try await clients[0].leader("e").kv.value == Data("two".utf8))
        observer.cancel()
    }

    @Test("the leader is found in a queue too long to read on the event loop")
    func longQueue() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.clients()[0]
        _ = try await client.put("e/z", "first")
        try await concurrently(0..<1_500, width: 64) {
            _ = try await client.put("e/\($0)", "later")
        }
        #expect(try await client.leader("e").kv.value == Data("first".utf8))
    }

    @Test("locks and elections work through the JSON gateway", .needs(.curl))
    func json() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let address = "http://127.0.0.1:\(cluster.clientPorts[0])/v3"
        func post(_ path: String, _ body: String) throws -> String {
            try run("/usr/bin/curl", ["-sN", "-d", body, "\(address)/\(path)"]).output
        }
        let lock = try post("lock/lock", #"{"name":"am9i"}"#)
        #expect(lock.contains(#""key":"am9iL"#), "\(lock)")
        let won = try post("election/campaign", #"{"name":"ZQ==","value":"b25l"}"#)
        #expect(won.contains(#""leader":{"name":"ZQ==","key":"ZS"#), "\(won)")
        #expect(try post("election/leader", #"{"name":"ZQ=="}"#).contains(#""value":"b25l""#))
        let none = try post("election/leader", #"{"name":"Zg=="}"#)
        #expect(none.contains("election: no leader"), "\(none)")
    }

    @Test("etcdctl lock waits in the same queue", .needs(.etcdctl))
    func etcdctl() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.clients()[0]
        let held = try await client.lock("job", lease: try await client.grant())
        let other = try BackgroundCommand(
            URL(fileURLWithPath: "/usr/bin/etcdctl"),
            ["--endpoints", cluster.endpoints, "lock", "job", "echo", "done"],
            in: cluster.directory,
            environment: ["ETCDCTL_API": "3"])
        try await eventually("it waits") { try await client.all(prefix: "job/").count == 2 }
        #expect(other.output == "")
        try await client.unlock(held.key)
        #expect(try await other.exitCode() == 0)
        #expect(other.output == "done\n")
    }
}

extension ProcessCluster {
    fileprivate func clients() async throws -> [RawClient] {
        var clients: [RawClient] = []
        for port in clientPorts { clients.append(try await RawClient.connect(port: port)) }
        return clients
    }
}

extension RawClient {
    fileprivate func grant(seconds: Int64 = 3_600) async throws -> Int64 {
        var request = LeaseGrantRequest()
        request.ttl = seconds
        var message: [UInt8] = []
        request.encode(into: &message)
        return try Etcdserverpb_LeaseGrantResponse(
            serializedBytes: try await call(.leaseGrant, message)
        ).id
    }

    private func ask<Answer: Message>(
        _ method: RPCMethod, _ request: some Message,
        timeoutNanoseconds: Int64 = hangLimitNanoseconds
    ) async throws -> Answer {
        let response = try await connection.unary(
            GRPCRequest(path: method.path, timeoutNanoseconds: timeoutNanoseconds),
            try request.serializedBytes())
        return try Answer(serializedBytes: response)
    }

    fileprivate func lock(
        _ name: String, lease: Int64, timeoutNanoseconds: Int64 = hangLimitNanoseconds
    ) async throws -> V3lockpb_LockResponse {
        let request = V3lockpb_LockRequest.with {
            $0.name = Data(name.utf8)
            $0.lease = lease
        }
        return try await ask(.lock, request, timeoutNanoseconds: timeoutNanoseconds)
    }

    fileprivate func unlock(_ key: Data) async throws {
        let _: V3lockpb_UnlockResponse = try await ask(
            .unlock, V3lockpb_UnlockRequest.with { $0.key = key })
    }

    fileprivate func campaign(
        _ name: String, _ value: String, lease: Int64
    ) async throws -> V3electionpb_LeaderKey {
        let request = V3electionpb_CampaignRequest.with {
            $0.name = Data(name.utf8)
            $0.value = Data(value.utf8)
            $0.lease = lease
        }
        let response: V3electionpb_CampaignResponse = try await ask(.campaign, request)
        return response.leader
    }

    fileprivate func leader(_ name: String) async throws -> V3electionpb_LeaderResponse {
        try await ask(.leader, V3electionpb_LeaderRequest.with { $0.name = Data(name.utf8) })
    }

    fileprivate func proclaim(_ value: String, _ leader: V3electionpb_LeaderKey) async throws {
        let request = V3electionpb_ProclaimRequest.with {
            $0.leader = leader
            $0.value = Data(value.utf8)
        }
        let _: V3electionpb_ProclaimResponse = try await ask(.proclaim, request)
    }

    fileprivate func resign(_ leader: V3electionpb_LeaderKey) async throws {
        let _: V3electionpb_ResignResponse = try await ask(
            .resign, V3electionpb_ResignRequest.with { $0.leader = leader })
    }
}
