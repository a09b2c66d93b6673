import Foundation
import HTTP2
import NIOCore
import Testing

/// Records the acknowledged puts and the longest gap between them.
private actor Ledger {
    private(set) var acknowledged: [String: String] = [:]
    private(set) var longestGap: Duration = .zero
    private var lastAcknowledgement: ContinuousClock.Instant?

    func acknowledge(_ key: String, _ value: String) {
        acknowledged[key] = value
        let now = ContinuousClock.now
        if let lastAcknowledgement { longestGap = max(longestGap, now - lastAcknowledgement) }
        lastAcknowledgement = now
    }

    func resetGap() {
        longestGap = .zero
        lastAcknowledgement = .now
    }
}

private let ramDisk: URL? = ProcessCluster.ramDisk(freeBytes: 512 << 20)

@Suite("Processes killed with SIGKILL", .serialized)
struct KillTests {
    /// Puts numbered keys through one member until `isOver`. Each key is tried once.
    private func load(
        _ name: String, port: Int, ledger: Ledger, isOver: @escaping @Sendable () -> Bool
    ) async {
        var number = 0
        while !isOver() {
            guard let client = try? await RawClient.connect(port: port) else {
                // The member is down; retry after a pause.
                try? await Task.sleep(for: .milliseconds(20))
                continue
            }
            while !isOver() {
                number += 1
                let key = "load/\(name)/\(number)"
                do {
                    _ = try await client.put(key, "value of \(key)")
                    await ledger.acknowledge(key, "value of \(key)")
                } catch {
                    if error.reach != .answered { break }
                }
            }
            await client.connection.close()
        }
    }

    private func check(_ cluster: ProcessCluster, _ ledger: Ledger) async throws {
        let acknowledged = await ledger.acknowledged
        #expect(acknowledged.count > 100)
        for port in cluster.clientPorts {
            let client = try await RawClient.connect(port: port)
            let found = try await client.all(prefix: "load/")
            let lost = acknowledged.filter { found[$0.key] != $0.value }
            #expect(lost.isEmpty, "\(lost.count) of \(acknowledged.count) acknowledged puts lost")
            await client.connection.close()
        }
    }

    @Test("repeatedly killing one member at a time loses no acknowledged write")
    func oneAtATime() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let ledger = Ledger()
        let end = ContinuousClock.now + .seconds(8)
        let ports = cluster.clientPorts
        let loads = (0..<6).map { number in
            Task {
                await load("\(number)", port: ports[number % 3], ledger: ledger) {
                    ContinuousClock.now > end
                }
            }
        }
        var victim = 0
        while ContinuousClock.now < end - .seconds(1) {
            // All three members run between kills, and two run without the third for a while.
            try await Task.sleep(for: .milliseconds(700))
            cluster.kill9(victim)
            try await Task.sleep(for: .milliseconds(200))
            try cluster.start(victim)
            victim = (victim + 1) % 3
        }
        for load in loads { await load.value }
        try await cluster.waitUntilServing()
        try await check(cluster, ledger)
    }

    @Test("repeatedly killing all members at once loses no acknowledged write")
    func allAtOnce() async throws { try await killAllAtOnce(in: nil) }

    /// On a disk, the log is written with kernel asynchronous I/O. tmpfs lacks that, so a thread
    /// writes it.
    @Test(
        "repeatedly killing all members on tmpfs loses no acknowledged write",
        .enabled(if: ramDisk != nil, "needs 512 MB in /dev/shm"))
    func allAtOnceOnTmpfs() async throws { try await killAllAtOnce(in: ramDisk) }

    private func killAllAtOnce(in parent: URL?) async throws {
        let cluster = try await ProcessCluster.started(size: 3, in: parent)
        let ledger = Ledger()
        let end = ContinuousClock.now + .seconds(6)
        let ports = cluster.clientPorts
        let loads = (0..<6).map { number in
            Task {
                await load("\(number)", port: ports[number % 3], ledger: ledger) {
                    ContinuousClock.now > end
                }
            }
        }
        while ContinuousClock.now < end - .seconds(1) {
            // Allow time to elect a leader and write before the next kill.
            try await Task.sleep(for: .milliseconds(900))
            for position in 0..<3 { cluster.kill9(position) }
            for position in 0..<3 { try cluster.start(position) }
        }
        for load in loads { await load.value }
        try await cluster.waitUntilServing()
        try await check(cluster, ledger)
    }

    @Test("after the leader is killed, writes resume within an election timeout", .alone)
    func failover() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let leader = try await cluster.leader()
        let survivor = (leader + 1) % 3
        let ledger = Ledger()
        let port = cluster.clientPorts[survivor]
        let end = ContinuousClock.now + .seconds(3)
        let writer = Task {
            await load("survivor", port: port, ledger: ledger) { ContinuousClock.now > end }
        }
        // Let writes start before measuring the gap.
        try await Task.sleep(for: .milliseconds(500))
        await ledger.resetGap()
        cluster.kill9(leader)
        await writer.value
        let gap = await ledger.longestGap
        #expect(
            gap < .seconds(1),
            "the longest gap was \(gap); the survivor's log: \(cluster.log(survivor))")
    }

    @Test(
        "on SIGTERM the leader transfers leadership, finishes accepted requests and exits with 0",
        .alone)
    func terminate() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let leader = try await cluster.leader()
        let ledger = Ledger()
        let port = cluster.clientPorts[(leader + 1) % 3]
        let end = ContinuousClock.now + .seconds(2)
        let writer = Task {
            await load("survivor", port: port, ledger: ledger) { ContinuousClock.now > end }
        }
        // Let writes start before measuring the gap.
        try await Task.sleep(for: .milliseconds(300))
        await ledger.resetGap()
        #expect(cluster.terminate(leader) == 0)
        await writer.value
        let gap = await ledger.longestGap
        #expect(gap < .milliseconds(500), "the longest gap was \(gap)")
    }
}
