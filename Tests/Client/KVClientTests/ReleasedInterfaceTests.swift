// No `@testable` import: this file sees the library as an application does.

import KVClient
import Testing

/// Applications use the released API, so this code must keep compiling unchanged. Each release adds
/// to it.
@Suite("The released API")
struct ReleasedInterfaceTests {
    private func everyCall(_ client: KVClient, _ key: [UInt8]) async throws {
        let _: Etcd.KeyValue? = try await client.get(key)
        let _: Etcd.RangeResponse = try await client.range(.keys(.key(key)))
        try await client.pages(.keys(.from(key))) { (_: Etcd.RangeResponse) in }
        let _: Etcd.PutResponse = try await client.put(Etcd.PutRequest())
        try await client.put(key, key)
        let _: Etcd.PutResponse = try await client.put(key, key, lease: 1)
        let _: Etcd.DeleteRangeResponse = try await client.delete(Etcd.DeleteRangeRequest())
        let _: Etcd.TxnResponse = try await client.txn(Etcd.TxnRequest())
        let _: Bool = Etcd.TxnRequest().isReadOnly
        let _: Etcd.CompactionResponse = try await client.compact(1)
        _ = try await client.compact(1, physical: true)
        let _: Etcd.LeaseGrantResponse = try await client.leaseGrant(ttlSeconds: 1)
        _ = try await client.leaseGrant(ttlSeconds: 1, id: 1)
        let _: Etcd.LeaseRevokeResponse = try await client.leaseRevoke(1)
        let _: Etcd.LeaseKeepAliveResponse = try await client.leaseKeepAlive(1)
        _ = try await client.leaseKeepAlive(1, timeout: .seconds(1))
        let _: Etcd.LeaseTimeToLiveResponse = try await client.leaseTimeToLive(1)
        _ = try await client.leaseTimeToLive(1, keys: true)
        let _: Etcd.LeaseLeasesResponse = try await client.leaseList()
        let _: [Endpoint] = client.endpoints
        let _: Etcd.MemberListResponse = try await client.memberList()
        _ = try await client.memberList(linearizable: false)
        let _: Etcd.StatusResponse = try await client.status(at: 0)
        let _: Duration = try await client.checkHealth(at: 0)
        let _: Etcd.HashKVResponse = try await client.hashKV(at: 0)
        _ = try await client.hashKV(at: 0, revision: 1)
        let _: Etcd.DefragmentResponse = try await client.defragment(at: 0)
        let _: Int = try await client.snapshot(at: 0) { (_: [UInt8]) in }
    }

    private func watch(_ client: KVClient) async throws {
        var options = WatchOptions(.key([1]))
        options.range = .range([1], [2])
        options.startRevision = 1
        options.previousValues = true
        options.progressNotifications = true
        let watch: Watch = client.watch(options)
        // This switch is exhaustive, so adding a case would break applications.
        switch try await watch.next() {
        case .established(let endpoint, let revision): _ = (endpoint.host, revision)
        case .events(let events, let revision): _ = (events as [Etcd.Event], revision)
        case .progress(let revision): await watch.restart(from: revision)
        case .interrupted(let error): throw error
        case .compacted(let revision): await watch.restart(from: revision)
        }
        await watch.cancel()
    }

    private func session(_ client: KVClient) async throws {
        let register: LeaseSession.Registration = { (client, lease) throws(KVClientError) in
            try await client.put([1], [2], lease: lease)
        }
        _ = LeaseSession(client, ttlSeconds: 1)
        let session = LeaseSession(client, ttlSeconds: 1, onChange: { _ in }, register: register)
        try await session.start()
        try await session.run()
        try await session.end()
        let _: Int64 = await session.id
        switch await session.state {
        case .idle, .ended: break
        case .active(let id, let ttlSeconds): _ = (id, ttlSeconds)
        case .unsure(let id, let error): _ = (id, error)
        case .lost(let id): _ = id
        case .reestablishing(let error): throw error
        }
    }

    private func judge(_ error: KVClientError) -> Bool {
        switch error.kind {
        case .invalidEndpoint, .unreachable, .timedOut, .outcomeUnknown, .invalidAnswer, .cancelled:
            error.isRetryable
        case .refused: false
        }
    }

    @Test("the released API compiles, and its value types behave as before")
    func values() async throws {
        let client = KVClient(
            KVClientConfiguration(
                endpoints: [try Endpoint("a:1")], dialTimeout: .seconds(1),
                commandTimeout: .seconds(1), userAgent: "x"))
        #expect(client.configuration.endpoints.map(\.port) == [1] && Endpoint.defaultPort == 2_379)
        #expect(KVClientConfiguration(endpoints: []).commandTimeout == .seconds(5))
        #expect(KeyRange.prefix([1]).start == [1] && KeyRange.prefixEnd([1]) == [2])
        let error = KVClientError(
            .timedOut, endpoint: "e", cause: "c", detail: "d", remedy: "r")
        #expect(error.description == "e: c (d); r" && judge(error))
        var verifier = SnapshotVerifier()
        verifier.take([1])
        #expect(verifier.byteCount == 1 && !verifier.isValid)
        _ = (everyCall, watch, session)
        await client.shutdown()
    }
}
