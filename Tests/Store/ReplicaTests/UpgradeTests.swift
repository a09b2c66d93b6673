import EtcdWire
import KVCore
import MartletRaftCore
import MartletTestSupport
import Testing

@testable import MartletReplica

/// Members of several cluster versions in one cluster, with a minimum version that admits them all.
@Suite("Upgrades")
struct UpgradeTests {
    private func cluster(
        _ size: Int = 3, seed: UInt64, prepare: (TestCluster.Node) -> Void
    ) throws -> TestCluster {
        let cluster = try TestCluster(size: size, seed: seed, prepare: prepare)
        cluster.run(microseconds: 3_000_000)
        return cluster
    }

    private func upgrade(
        _ position: Int, of cluster: TestCluster,
        to version: UInt32 = ClusterVersionRecord.newestVersion
    ) throws {
        cluster.crash(position)
        cluster.nodes[position].clusterVersion = version
        try cluster.start(position)
        cluster.run(microseconds: 3_000_000)
    }

    @Test("the cluster version rises only when the last member is upgraded")
    func lastMember() throws {
        let cluster = try cluster(seed: 3) { $0.clusterVersion = 1 }
        for position in 0..<3 {
            #expect(cluster.nodes.allSatisfy { $0.status?.clusterVersion == 1 })
            try upgrade(position, of: cluster)
        }
        #expect(
            cluster.nodes.allSatisfy {
                $0.status?.clusterVersion == ClusterVersionRecord.newestVersion
            })
    }

    @Test(
        "one member of an older cluster version holds the cluster at that version",
        arguments: ClusterVersionRecord
            .versionWithReplicatedQuota..<ClusterVersionRecord.newestVersion)
    func oneOlderMember(version: UInt32) throws {
        let cluster = try cluster(seed: 3) {
            if $0.identity.memberID == 2 { $0.clusterVersion = version }
        }
        #expect(cluster.nodes.allSatisfy { $0.status?.clusterVersion == version })
        try upgrade(1, of: cluster)
        #expect(
            cluster.nodes.allSatisfy {
                $0.status?.clusterVersion == ClusterVersionRecord.newestVersion
            })
    }

    @Test("the cluster version does not rise while a member is down")
    func absentMember() throws {
        let cluster = try cluster(seed: 4) { $0.clusterVersion = 1 }
        cluster.crash(2)
        for position in 0..<2 { try upgrade(position, of: cluster) }
        #expect(cluster.nodes[0].status?.clusterVersion == 1)
        try upgrade(2, of: cluster)
        #expect(
            cluster.nodes.allSatisfy {
                $0.status?.clusterVersion == ClusterVersionRecord.newestVersion
            })
    }

    @Test("a member downgraded below the cluster version is reported as too old and does no harm")
    func tooLate() throws {
        let cluster = try cluster(seed: 5) { _ in }
        #expect(cluster.nodes[0].status?.clusterVersion == ClusterVersionRecord.newestVersion)
        try upgrade(1, of: cluster, to: 1)
        #expect(cluster.nodes[0].tooOld == [2])
        #expect(cluster.nodes[2].tooOld == [2])
        let put = cluster.put("k", "v", on: 0)
        cluster.run(microseconds: 500_000)
        #expect(try cluster.responses[put]?.get() != nil)
        try upgrade(1, of: cluster)
        let read = cluster.get("k", on: 1)
        cluster.run(microseconds: 500_000)
        #expect(TestCluster.value(in: try #require(try cluster.responses[read]?.get())) == "v")
    }

    @Test("the smallest quota applies, but never falls below 125% of the bytes in use")
    func quota() throws {
        let cluster = try cluster(seed: 6) { $0.quotaBytes = 10_000 }
        #expect(cluster.nodes[0].status?.quotaBytes == 10_000)
        for number in 0..<35 {
            _ = cluster.put("k\(number)", String(repeating: "v", count: 100), on: 0)
        }
        cluster.run(microseconds: 1_000_000)
        let used = try #require(cluster.nodes[0].status?.logicalBytes)
        #expect(used > 6_000)
        cluster.nodes[1].quotaBytes = 1_000
        try upgrade(1, of: cluster)
        for node in cluster.nodes { #expect(node.status?.quotaBytes == used + used / 4) }
        cluster.nodes[1].quotaBytes = 20_000
        try upgrade(1, of: cluster)
        for node in cluster.nodes { #expect(node.status?.quotaBytes == 10_000) }
    }

    @Test(
        "only the leader's own flag lowers the quota below what the change history needs",
        arguments: [true, false], [true, false])
    func quotaForHistory(isDefault: Bool, isLeaderSmall: Bool) throws {
        var settings = TestCluster.fastSettings
        settings.fitsQuotaToMemory = isDefault
        let cluster = try TestCluster(size: 3, seed: 6, settings: settings) {
            $0.quotaBytes = 1_000_000
        }
        cluster.run(microseconds: 3_000_000)
        let leader = try #require(cluster.leaderPosition)
        var put = PutRequest()
        put.key = Array("key".utf8)[...]
        put.value = Array(repeating: 1, count: 1_000)[...]
        var body: [UInt8] = []
        put.encode(into: &body)
        let extras = EntryExtras(reason: []).encode()
        let requests = (900..<905).map {
            ClientRequest(id: $0, kind: .put, body: body, extras: extras)
        }
        cluster.deliver(.requests(requests), to: leader)
        cluster.run(microseconds: 1_000_000)
        let needed = cluster.nodes[leader].running!.replica.node.store.quotaForChangeHistory
        #expect(needed > 50_000)
        for position in isLeaderSmall ? [0, 1, 2] : [(leader + 1) % 3] {
            cluster.nodes[position].quotaBytes = 20_000
            try upgrade(position, of: cluster)
        }
        cluster.run(microseconds: 3_000_000)
        let expected = isLeaderSmall && !isDefault ? 20_000 : needed + needed / 4
        for node in cluster.nodes { #expect(node.status?.quotaBytes == expected) }
    }

    @Test("a voter that has not reported its quota keeps it from rising, but not from falling")
    func quotaWithAbsentVoter() throws {
        let cluster = try cluster(seed: 6) { $0.quotaBytes = 10_000 }
        cluster.crash(2)
        for (configured, expected) in [(20_000, 10_000), (5_000, 5_000)] as [(UInt64, UInt64)] {
            for position in 0..<2 {
                cluster.nodes[position].quotaBytes = configured
                try upgrade(position, of: cluster)
            }
            cluster.run(microseconds: 5_000_000)
            #expect(cluster.nodes[0].status?.quotaBytes == expected)
        }
    }

    @Test("entries get the leader's timestamp, which does not decrease after a leader change")
    func time() throws {
        let cluster = try cluster(seed: 7) { _ in }
        let leader = try #require(cluster.leaderPosition)
        let follower = (leader + 1) % 3
        let start: Microseconds = 1_700_000_000_000_000
        // The followers' clocks are 5 s behind the leader's.
        for position in 0..<3 {
            let ahead: Microseconds = position == leader ? 5_000_000 : 0
            cluster.deliver(.wallClock(start + ahead), to: position)
        }
        _ = cluster.put("k", "v", on: follower)
        cluster.run(microseconds: 100_000)
        let first = cluster.nodes[follower].running!.replica.node.store.appliedTime
        #expect((start / 1_000 + 5_000...start / 1_000 + 5_100).contains(first))
        cluster.crash(leader)
        cluster.run(microseconds: 3_000_000)
        _ = cluster.put("k", "w", on: follower)
        cluster.run(microseconds: 100_000)
        // The new leader's clock has advanced by 3 s, but is still behind.
        #expect(cluster.nodes[follower].running!.replica.node.store.appliedTime == first)
    }

    @Test("a timestamp that is far in the future is ignored as a clock error")
    func wrongClock() {
        var clock = EntryClock()
        clock.last = 100_000
        #expect(clock.next(now: 95_000_000) == 100_000)
        #expect(clock.next(now: 101_000_000) == 101_000)
        clock.last = 200_000
        #expect(clock.next(now: 102_000_000) == 102_000)
    }

    @Test(
        "a forwarded write fails immediately if the leader of its term reports a full disk"
    )
    func fullLeader() throws {
        let cluster = try cluster(2, seed: 8) { _ in }
        let leader = try #require(cluster.leaderPosition)
        let term = try #require(cluster.nodes[leader].status?.term)
        var sequences: [UInt64] = []
        cluster.tap = { from, _, frame in
            guard from != leader,
                case .forward(_, let entries)? = try? PeerCodec.decode(frame, from: 1, to: 2)
            else { return }
            sequences = entries.compactMap { try? Envelope(decoding: $0).origin.sequence }
        }
        cluster.cut.insert([1 - leader, leader])
        let put = cluster.put("k", "v", on: 1 - leader)
        #expect(sequences.count == 1)
        func refuse(in term: Term) {
            let rejection = PeerMessage.ForwardRejection(
                sequences: sequences, term: term, isDiskFull: true)
            let frame = PeerCodec.encode(.forwardRejected(rejection))
            cluster.deliver(.peerFrame(MemberID(leader + 1), frame), to: 1 - leader)
        }
        refuse(in: term - 1)
        #expect(cluster.responses[put] == nil)
        refuse(in: term)
        guard case .failure(let failure)? = cluster.responses[put] else {
            Issue.record("the write did not fail")
            return
        }
        #expect(failure.error == .noSpace)
    }
}
