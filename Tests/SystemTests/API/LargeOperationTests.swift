import EtcdMessages
import EtcdWire
import Foundation
import MartletHTTP2
import SwiftProtobuf
import Testing

/// Operations that are too large for the event loop, through real processes and their threads.
@Suite("Operations on many keys")
struct LargeOperationTests {
    @Test("6,000 keys are listed, hashed and deleted identically on every member")
    func manyKeys() async throws {
        let harness = try await KvctlHarness(size: 3)
        for batch in 0..<60 {
            var txn = Etcdserverpb_TxnRequest()
            txn.success = (0..<100).map { number in
                .with { $0.requestPut.key = Data("big/\(number % 3)/\(batch)-\(number)".utf8) }
            }
            _ = try await harness.client.call(.txn, txn.serializedBytes())
        }
        let filled = try await harness.client.put("big/z", "")
        #expect(try harness.kvctl("ls", "big").output == "big/0/\nbig/1/\nbig/2/\nbig/z\n")
        #expect(try harness.kvctl("del", "--prefix", "big/").output.contains("6001"))

        var hashes: Set<[UInt32]> = []
        for port in harness.cluster.clientPorts {
            let client = try await RawClient.connect(port: port)
            // A linearizable read, after which this member has applied the deletion.
            #expect(try await client.count(prefix: "big/") == 0)
            hashes.insert([
                try await client.hash(revision: filled),
                try await client.hash(revision: filled + 1),
            ])
        }
        #expect(hashes.count == 1 && hashes.allSatisfy { $0[0] != $0[1] })
    }

    @Test("every kind of large response continues when its client's window opens again")
    func smallWindow() async throws {
        let harness = try await KvctlHarness()
        var limits = HTTP2Limits()
        (limits.streamReceiveWindowBytes, limits.maximumMessageBytes) = (65_535, 1 << 30)
        let client = try await RawClient.connect(
            port: harness.cluster.clientPorts[0], limits: limits)
        func call(_ method: RPCMethod, _ request: some SwiftProtobuf.Message) async throws
            -> [UInt8]
        {
            try await client.call(method, request.serializedBytes())
        }
        _ = try await call(
            .leaseGrant, Etcdserverpb_LeaseGrantRequest.with { ($0.id, $0.ttl) = (1, 600) })
        let count = 2_000
        try await concurrently(0..<count, width: 32) { number in
            let put = Etcdserverpb_PutRequest.with {
                ($0.key, $0.lease) = (Data("k/\(number)".utf8) + Data(count: 1_000), 1)
            }
            _ = try await client.call(.put, put.serializedBytes())
        }
        let (start, end) = (Data("k/".utf8), Data("k0".utf8))

        let keys = try await call(
            .leaseTimeToLive,
            Etcdserverpb_LeaseTimeToLiveRequest.with { ($0.id, $0.keys) = (1, true) })
        #expect(try Etcdserverpb_LeaseTimeToLiveResponse(serializedBytes: keys).keys.count == count)

        var txn = Etcdserverpb_TxnRequest()
        txn.success = [.with { ($0.requestRange.key, $0.requestRange.rangeEnd) = (start, end) }]
        let read = try Etcdserverpb_TxnResponse(serializedBytes: await call(.txn, txn))
        #expect(read.responses.map(\.responseRange.kvs.count) == [count])

        let deleted = try await call(
            .deleteRange,
            Etcdserverpb_DeleteRangeRequest.with {
                ($0.key, $0.rangeEnd, $0.prevKv) = (start, end, true)
            })
        #expect(
            try Etcdserverpb_DeleteRangeResponse(serializedBytes: deleted).prevKvs.count == count)
        await client.connection.close()
    }
}
