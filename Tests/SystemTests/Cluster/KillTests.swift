import Foundation
import MartletProcessSupport
import Testing

private let ramDisk: URL? = ProcessCluster.ramDisk(freeBytes: 512 << 20)

@Suite("Processes killed with SIGKILL", .serialized)
struct KillTests {
    /// Writes through these ports during `faults`, and then expects every acknowledged put at each.
    private func expectNoLoss(
        at ports: [Int], during faults: (AcknowledgedLoad) async throws -> Void
    ) async throws {
        let load = AcknowledgedLoad()
        await load.start(on: ports)
        do {
            try await load.wait(for: 100)
            try await faults(load)
            try await load.wait(for: load.count + 50)
        } catch {
            _ = await load.stop()
            throw error
        }
        let acknowledged = await load.stop()
        for port in ports {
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
        defer { withExtendedLifetime(cluster) {} }
        try await expectNoLoss(at: cluster.clientPorts) { load in
            for round in 0..<9 {
                // All three members write between kills, and two write without the third.
                try await load.wait(for: load.count + 200)
                cluster.kill9(round % 3)
                try await load.wait(for: load.count + 50)
                try cluster.start(round % 3)
                try await cluster.waitUntilServing()
            }
        }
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
        defer { withExtendedLifetime(cluster) {} }
        try await expectNoLoss(at: cluster.clientPorts) { load in
            for _ in 0..<6 {
                try await load.wait(for: load.count + 200)
                for position in 0..<3 { cluster.kill9(position) }
                try cluster.startAll()
            }
            try await cluster.waitUntilServing()
        }
    }

    @Test("after the leader is killed, writes resume without waiting for the election timeout")
    func failover() async throws {
        let cluster = try ProcessCluster(size: 3, extraArguments: [ProcessCluster.withoutWaiting])
        for position in 0..<2 { try cluster.start(position) }
        try await eventually("two members serve") { try cluster.control("put", "k", "1").code == 0 }
        // The next leader needs this member's vote, which it withholds for its election timeout
        // unless it notices that the leader's process is gone.
        try cluster.start(2, cluster.arguments(2) + [ProcessCluster.withoutElectionTimeout])
        try await cluster.waitUntilServing()
        let leader = try await cluster.leader()
        try #require(leader != 2)
        let survivor = try await cluster.connect(1 - leader)
        _ = try await survivor.put("k", "2")
        cluster.kill9(leader)
        try await eventually("writes resume: \(cluster.log(2))") {
            (try? await survivor.put("k", "3")) != nil
        }
        await survivor.connection.close()
    }

    @Test("on SIGTERM the leader transfers leadership, finishes accepted requests and exits with 0")
    func terminate() async throws {
        let cluster = try await ProcessCluster.started(
            size: 3, extraArguments: [ProcessCluster.slowElections])
        let leader = try await cluster.leader()
        defer { withExtendedLifetime(cluster) {} }
        try await expectNoLoss(at: [cluster.clientPorts[(leader + 1) % 3]]) { _ in
            try await cluster.stopGracefully(leader)
        }
    }
}
