import EtcdWire
import Foundation
import Testing

/// A member that was down converges to the same data.
@Suite("Catching up", .serialized)
struct CatchUpTests {
    @Test("a follower that lags beyond the log receives a snapshot while writes continue")
    func snapshot() async throws {
        let cluster = try await ProcessCluster.started(
            size: 3, extraArguments: ["--snapshot-count", "500"])
        let client = try await cluster.connect()
        let follower = try await client.status().leader == client.status().header.memberID ? 1 : 0
        let survivor = try await cluster.connect(1 - follower)
        await client.connection.close()
        try await concurrently(0..<500, width: 32) { number in
            try await survivor.put("load/\(number)", bytes: [1])
        }
        cluster.kill9(follower)
        // Exceed the 5,000 entries that are retained after a snapshot, and overwrite some keys.
        try await concurrently(0..<8_000, width: 64) { number in
            try await survivor.put("load/\(number % 3_000)", bytes: Array("\(number)".utf8))
        }
        let stop = StopFlag()
        let writer = Task {
            var last: Int64 = 0
            while !stop.isSet { last = try await survivor.put("load/more", bytes: [2]) }
            return last
        }
        try cluster.start(follower)
        try await cluster.waitUntilServing()
        stop.set()
        let last = try await writer.value
        #expect(
            cluster.log(follower).contains("receiving a snapshot"), "\(cluster.log(follower))")
        try await expectEqualHashes(cluster, revision: last)
        // The installed snapshot must be durable across a crash.
        cluster.kill9(follower)
        try cluster.start(follower)
        try await cluster.waitUntilServing()
        try await expectEqualHashes(cluster, revision: last)
        await survivor.connection.close()
    }
}

/// Expects all members to have the same hash at a revision.
func expectEqualHashes(_ cluster: ProcessCluster, revision: Int64) async throws {
    var hashes: [UInt32] = []
    for port in cluster.clientPorts {
        let client = try await RawClient.connect(port: port)
        // A linearizable read: afterwards the member has applied everything acknowledged.
        _ = try await client.count(prefix: "load/")
        hashes.append(try await client.hash(revision: revision))
        await client.connection.close()
    }
    #expect(Set(hashes).count == 1, "\(hashes)")
}
