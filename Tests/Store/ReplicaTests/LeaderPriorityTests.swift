import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica
import Testing

@Suite("Leader priority")
struct LeaderPriorityTests {
    private static let timeout = TestCluster.fastSettings.raft.electionTimeoutMicroseconds

    private func cluster(_ priorities: [UInt8], seed: UInt64 = 1) throws -> TestCluster {
        var settings = TestCluster.fastSettings
        settings.snapshotEntries = .max
        settings.leaderHoldMicroseconds = 20 * Self.timeout
        settings.maxLeaderBackoffMicroseconds = 60 * Self.timeout
        let cluster = try TestCluster(size: priorities.count, seed: seed, settings: settings) {
            $0.placement.leaderPriority = priorities[Int($0.identity.memberID) - 1]
        }
        cluster.run(microseconds: 10 * Self.timeout)
        return cluster
    }

    private func term(_ cluster: TestCluster) -> Term? {
        cluster.leaderPosition.flatMap { cluster.nodes[$0].status?.term }
    }

    @Test("leadership returns within ten election timeouts, fails no write, and then stays")
    func returns() throws {
        let cluster = try cluster([0, 50, 100])
        for round in 0..<4 {
            // Run long enough to reset the backoff from its last failure.
            cluster.run(microseconds: 60 * Self.timeout)
            #expect(cluster.leaderPosition == 2)
            cluster.crash(2)
            cluster.run(microseconds: Self.timeout)
            try cluster.start(2)
            let writes = (0..<200).map { number in
                defer { cluster.run(microseconds: Self.timeout / 20) }
                return cluster.put("k\(round)", "\(number)", on: number % 2)
            }
            #expect(writes.allSatisfy(cluster.succeeded))
        }
        let settled = term(cluster)
        cluster.run(microseconds: 100 * Self.timeout)
        #expect(cluster.leaderPosition == 2 && term(cluster) == settled)
    }

    @Test("the higher priority wins the election after a crash or a partition", arguments: 1...8)
    func campaignOrder(seed: UInt64) throws {
        let cluster = try cluster([0, 50, 100], seed: seed)
        let before = try #require(term(cluster))
        if seed % 2 == 0 {
            cluster.crash(2)
        } else {
            cluster.cut = [[0, 2], [1, 2], [2, 0], [2, 1]]
        }
        cluster.run(microseconds: seed % 2 == 0 ? Self.timeout / 10 : 5 * Self.timeout / 2)
        #expect(cluster.leaderPosition == 1 && term(cluster) == before + 1)
    }

    @Test("the member with the lowest priority is elected quickly if only its log can win")
    func lastResort() throws {
        let cluster = try cluster([0, 50, 100])
        cluster.cut = [[2, 1]]
        let write = cluster.put("k", "v", on: 2)
        cluster.run(microseconds: 50_000)
        #expect(cluster.succeeded(write))
        cluster.crash(2)
        cluster.run(microseconds: Self.timeout / 5)
        #expect(cluster.leaderPosition == 0)
        cluster.run(microseconds: 10 * Self.timeout)
        #expect(cluster.leaderPosition == 1)
    }

    @Test("equal priorities cause no transfer", arguments: [UInt8(0), 50, 100])
    func equal(priority: UInt8) throws {
        let cluster = try cluster([priority, priority, priority])
        #expect(term(cluster) == 1)
        #expect(cluster.nodes.allSatisfy { $0.preferredTransfers.isEmpty })
    }

    @Test("a leader that shuts down transfers by priority, and does not get leadership back")
    func shutdown() throws {
        let cluster = try cluster([0, 10, 60, 20, 100])
        cluster.deliver(.shuttingDown, to: 4)
        cluster.run(microseconds: Self.timeout / 10)
        #expect(cluster.leaderPosition == 2)
        let settled = term(cluster)
        cluster.run(microseconds: 10 * Self.timeout)
        #expect(term(cluster) == settled)
    }

    @Test("a manual transfer holds for the configured time")
    func hold() throws {
        let cluster = try cluster([0, 50, 100])
        var body: [UInt8] = []
        WireWriter.appendUInt64(1, 1, to: &body)
        let move = cluster.call(.moveLeader, body, on: 2)
        cluster.run(microseconds: 19 * Self.timeout)
        #expect(cluster.succeeded(move) && cluster.leaderPosition == 0)
        #expect(cluster.nodes[0].status?.leaderHoldMicroseconds != nil)
        cluster.run(microseconds: 2 * Self.timeout)
        #expect(cluster.leaderPosition == 2)
    }

    @Test("a member with a full disk is not a transfer target until it has space again")
    func fullDisk() throws {
        let cluster = try cluster([0, 50, 100])
        cluster.nodes[2].disk.capacity = cluster.nodes[2].disk.usedBytes
        while cluster.nodes[2].diskFullReports.isEmpty {
            _ = cluster.put("k", String(repeating: "v", count: 900), on: 0)
            cluster.run(microseconds: 10_000)
        }
        cluster.run(microseconds: 30 * Self.timeout)
        #expect(cluster.leaderPosition == 1 && cluster.nodes[1].preferredTransfers.isEmpty)
        cluster.nodes[2].disk.capacity = .max
        cluster.run(microseconds: 10 * Self.timeout)
        #expect(cluster.leaderPosition == 2)
    }

    @Test("failed transfers back off")
    func backoff() throws {
        let cluster = try cluster([0, 50, 100])
        // Only the `timeoutNow` message is lost.
        cluster.tap = { [unowned cluster] from, to, frame in
            guard case .raft(let message, _)? = try? PeerCodec.decode(frame, from: 1, to: 2) else {
                return cluster.cut = []
            }
            cluster.cut = message.body == .timeoutNow && to == 2 ? [[from, to]] : []
        }
        cluster.deliver(.transferLeadership(to: 2), to: 2)
        cluster.run(microseconds: 210 * Self.timeout)
        let times = cluster.nodes[1].preferredTransfers
        let pauses = zip(times, times.dropFirst()).map { ($1 - $0) / Self.timeout }
        #expect(pauses == [5, 10, 20, 40, 60, 60])
    }
}
