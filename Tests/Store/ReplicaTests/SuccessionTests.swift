import EtcdWire
import KVCore
import MartletRaftCore
import Testing

@testable import MartletReplica

@Suite("Forwarded writes during a leadership transfer")
struct SuccessionTests {
    /// A transfer has completed, while a write that `follower` forwarded before is still in flight.
    private struct Transfer {
        let cluster: TestCluster
        let former: Int
        let follower: Int
        let put: RequestID
        var delayed: [[UInt8]] = []

        init(seed: UInt64) throws {
            cluster = try TestCluster(size: 3, seed: seed)
            cluster.run(microseconds: 500_000)
            let former = try #require(cluster.leaderPosition)
            let follower = (former + 1) % 3
            let target = (former + 2) % 3
            (self.former, self.follower) = (former, follower)
            var frames: [[UInt8]] = []
            cluster.tap = { from, to, frame in
                if from == follower, to == former { frames.append(frame) }
            }
            cluster.cut.insert([follower, former])
            put = cluster.put("a", "1", on: follower)
            cluster.deliver(.transferLeadership(to: MemberID(target + 1)), to: former)
            cluster.run(microseconds: 30_000)
            try #require(cluster.nodes[target].status!.isLeader)
            let status = cluster.nodes[follower].status!
            try #require(status.appliedIndex == cluster.nodes[target].status!.lastIndex)
            cluster.tap = nil
            delayed = frames
        }
    }

    @Test("the write is retried, and its late first attempt changes nothing")
    func lateForward() throws {
        let transfer = try Transfer(seed: 71)
        let cluster = transfer.cluster
        #expect(cluster.succeeded(transfer.put))
        cluster.cut = []
        for frame in transfer.delayed {
            cluster.deliver(.peerFrame(MemberID(transfer.follower + 1), frame), to: transfer.former)
        }
        cluster.run(microseconds: 200_000)
        #expect(cluster.nodes.allSatisfy { $0.status!.revision == 2 })
    }

    @Test("a late rejection of the first attempt does not repeat the write")
    func lateRejection() throws {
        let cluster = try TestCluster(size: 3, seed: 73)
        cluster.run(microseconds: 500_000)
        let former = try #require(cluster.leaderPosition)
        let (follower, target) = ((former + 1) % 3, (former + 2) % 3)
        let term = try #require(cluster.nodes[former].status?.term)
        var sequences: [UInt64] = []
        cluster.tap = { from, to, frame in
            guard case .forward(_, let entries)? = try? PeerCodec.decode(frame, from: 1, to: 2),
                let envelope = try? Envelope(decoding: entries.first ?? []), envelope.kind == .put
            else { return }
            sequences.append(envelope.origin.sequence)
            // The follower does not see its second attempt commit.
            if to == target { cluster.cut.insert([target, follower]) }
        }
        cluster.cut.insert([follower, former])
        _ = cluster.put("a", "1", on: follower)
        cluster.deliver(.transferLeadership(to: MemberID(target + 1)), to: former)
        cluster.run(microseconds: 30_000)
        try #require(sequences.count == 2)
        let rejection = PeerMessage.forwardRejected(
            .init(sequences: [sequences[0]], term: term, isDiskFull: false))
        cluster.deliver(.peerFrame(MemberID(former + 1), PeerCodec.encode(rejection)), to: follower)
        cluster.run(microseconds: 200_000)
        #expect(cluster.nodes[target].status!.revision == 2)
    }
}
