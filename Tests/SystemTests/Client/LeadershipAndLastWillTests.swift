import EtcdMessages
import Foundation
import KVClient
import MartletProcessSupport
import Testing

@Suite("withLeadership and setLastWill", .serialized, .failsOnHang)
struct LeadershipAndLastWillTests {
    private let election = Array("scheduler".utf8)

    private func withClient(_ body: (KVClient) async throws -> Void) async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        defer { withExtendedLifetime(cluster) {} }
        let client = try cluster.makeClient()
        try await body(client)
        await client.shutdown()
    }

    private func put(_ key: String, _ value: String) -> Etcd.TxnRequest {
        var operation = Etcdserverpb_RequestOp()
        operation.requestPut.key = Data(key.utf8)
        operation.requestPut.value = Data(value.utf8)
        var request = Etcd.TxnRequest()
        request.success = [operation]
        return request
    }

    @Test("a second candidate leads only after the first, with a larger fencing token")
    func succession() async throws {
        try await withClient { client in
            let (first, second) = try await client.withLeadership(
                of: election, value: Array("a".utf8)
            ) { hold in
                let second = Task {
                    try await client.withLeadership(of: election, value: Array("b".utf8)) { hold in
                        (hold.fencingToken, try await client.leader(of: election)?.valueText)
                    }
                }
                try await eventually("the second candidate") {
                    try await client.range(.keys(.prefix("scheduler/"))).kvs.count == 2
                }
                let leader = try await client.leader(of: election)
                #expect(leader?.valueText == "a")
                return (hold.fencingToken, second)
            }
            let (token, leader) = try await second.value
            #expect(token > first && leader == "b")
            #expect(try await client.leader(of: election) == nil)
        }
    }

    @Test("a leader that throws resigns")
    func failure() async throws {
        struct Failed: Error {}
        try await withClient { client in
            await #expect(throws: Failed.self) {
                try await client.withLeadership(of: election, value: []) { _ -> Int in
                    throw Failed()
                }
            }
            let leases = try await client.leaseList().leases
            #expect(leases.isEmpty)
            #expect(try await client.leader(of: election) == nil)
        }
    }

    @Test("losing the lease cancels the leader's work")
    func loss() async throws {
        try await withClient { client in
            let error = await #expect(throws: LockLostError.self) {
                try await client.withLeadership(of: election, value: [], ttlSeconds: 12) { hold in
                    _ = try await client.leaseRevoke(hold.leaseID)
                    try await Task.sleep(for: .seconds(3_600))
                }
            }
            #expect(error?.name == election)
        }
    }

    @Test(
        "a last will runs when its lease is revoked, unless it was cancelled",
        arguments: [false, true])
    func revocation(isCancelled: Bool) async throws {
        try await withClient { client in
            let lease = try await client.leaseGrant(ttlSeconds: 600).id
            try await client.setLastWill(put("status", "offline"), of: lease)
            #expect(try await client.get("status") == nil)
            if isCancelled { try await client.cancelLastWill(of: lease) }
            _ = try await client.leaseRevoke(lease)
            #expect(try await client.get("status")?.valueText == (isCancelled ? nil : "offline"))
        }
    }

    @Test("a last will runs when its lease expires, and an expired lease accepts no new one")
    func expiry() async throws {
        try await withClient { client in
            let lease = try await client.leaseGrant(ttlSeconds: 5).id
            try await client.setLastWill(put("status", "offline"), of: lease)
            try await eventually("the will") {
                try await client.get("status")?.valueText == "offline"
            }
            let error = await #expect(throws: KVClientError.self) {
                try await client.setLastWill(put("status", "late"), of: lease)
            }
            #expect(error?.description.contains("lease not found") == true)
        }
    }
}
