import Foundation
import MartletHTTP2
import MartletProcessSupport
import Testing

/// `kvctl lease …` against a real member.
@Suite("kvctl lease", .serialized)
struct KvctlLeaseTests {
    private static let ttlSeconds: Int = 5
    /// Outlasts a lease that is not renewed, including the time that a new leader adds.
    private static let observation: Duration = .seconds(ttlSeconds + 2)

    private func hold(
        _ cluster: ProcessCluster, flags: [String] = [], _ command: String
    ) throws -> BackgroundCommand {
        try BackgroundCommand(
            ProcessCluster.program("kvctl"),
            flags + [
                "--endpoints", cluster.endpoints, "lease", "run", "--ttl", "\(Self.ttlSeconds)",
                "--put", "svc/a=here", "--put", "svc/b=there", "--", "sh", "-c", command,
            ], in: cluster.directory)
    }

    private func kvctl(_ cluster: ProcessCluster, _ arguments: String...) throws -> String {
        let result = try run(
            ProcessCluster.program("kvctl").path, ["--endpoints", cluster.endpoints] + arguments)
        #expect(result.code == 0, "\(arguments): \(result.errors)")
        return result.output
    }

    private func lease(_ cluster: ProcessCluster) throws -> String {
        String(try #require(try kvctl(cluster, "lease", "list").split(separator: "\n").last))
    }

    @Test("keys outlive the TTL while the command runs, and are deleted when it exits")
    func life() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let marker = cluster.directory.appendingPathComponent("end").path
        let holder = try hold(
            cluster, "while ! test -e \(marker); do sleep 0.05; done; exit 7")
        try await eventually("\(holder.errors)") {
            try await client.all(prefix: "svc/") == ["svc/a": "here", "svc/b": "there"]
        }
        let lease = try lease(cluster)
        let start = ContinuousClock.now
        while ContinuousClock.now - start < Self.observation {
            #expect(try await client.count(prefix: "svc/") == 2)
            // Poll often enough to notice a gap between two renewals.
            try await Task.sleep(for: .milliseconds(200))
        }
        // The lease was renewed, not replaced.
        #expect(try self.lease(cluster) == lease)
        try #require(FileManager.default.createFile(atPath: marker, contents: nil))
        #expect(try await holder.exitCode() == 7)
        // The lease was revoked, not left to expire.
        #expect(try await client.count(prefix: "svc/") == 0)
        #expect(try kvctl(cluster, "lease", "list") == "found 0 leases\n")
    }

    @Test("a signal before the command has started stops kvctl without running it")
    func endedEarly() async throws {
        let cluster = try ProcessCluster(
            size: 3, extraArguments: [ProcessCluster.withoutWaiting])
        // Without a quorum, the member accepts the request but cannot grant a lease.
        try cluster.start(0)
        try await eventually("the member listens") {
            (try? await cluster.connect()) != nil
        }
        let marker = cluster.directory.appendingPathComponent("started").path
        let holder = try hold(
            cluster, flags: ["--command-timeout=\(beyondHangLimitSeconds)s"], "touch \(marker)")
        let asked = ContinuousClock.now
        while ContinuousClock.now - asked < .seconds(1) {
            #expect(holder.isRunning)
            // kvctl must keep running for the whole second.
            try await Task.sleep(for: .milliseconds(50))
        }
        holder.send(SIGINT)
        #expect(try await holder.exitCode() == 128 + SIGINT)
        #expect(!FileManager.default.fileExists(atPath: marker))
    }

    @Test("a lost lease is replaced, and its keys are written again")
    func lost() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let holder = try hold(cluster, "exec sleep 600")
        try await eventually("\(holder.errors)") { try await client.count(prefix: "svc/") == 2 }
        let first = try lease(cluster)
        // Paused, the holder cannot write the keys again before they are counted.
        holder.send(SIGSTOP)
        _ = try kvctl(cluster, "lease", "revoke", first)
        #expect(try await client.count(prefix: "svc/") == 0)
        holder.send(SIGCONT)
        try await eventually("\(holder.errors)") { try await client.count(prefix: "svc/") == 2 }
        #expect(holder.errors.contains("lease \(first) was lost; granting a new one"))
        #expect(try lease(cluster) != first)
        holder.send(SIGTERM)
        #expect(try await holder.exitCode() == 128 + SIGTERM)
        #expect(try await client.count(prefix: "svc/") == 0)
    }

    @Test("keys stay registered after an outage of the server")
    func restart() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let holder = try hold(cluster, "exec sleep 600")
        try await eventually("\(holder.errors)") { try await client.count(prefix: "svc/") == 2 }
        await client.connection.close()
        cluster.kill9(0)
        try await eventually("\(holder.errors)") { holder.errors.contains("retrying the renewal") }
        try cluster.start(0)
        try await cluster.waitUntilServing()
        let again = try await cluster.connect()
        // Whether the lease survived or was replaced, the keys must stay from now on.
        try await eventually("\(holder.errors)") {
            holder.errors.components(separatedBy: "is active, TTL").count >= 3
        }
        let start = ContinuousClock.now
        while ContinuousClock.now - start < Self.observation {
            #expect(try await again.count(prefix: "svc/") == 2)
            // Poll often enough to notice a gap between two renewals.
            try await Task.sleep(for: .milliseconds(200))
        }
        holder.send(SIGTERM)
        #expect(try await holder.exitCode() == 128 + SIGTERM)
    }

    @Test("keep-alive renews until the lease is revoked, then exits with code 1")
    func keepAlive() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let granted = try kvctl(cluster, "lease", "grant", "\(Self.ttlSeconds)")
        let lease = String(granted.split(separator: " ")[1])
        let keeper = try BackgroundCommand(
            ProcessCluster.program("kvctl"),
            ["--endpoints", cluster.endpoints, "lease", "keep-alive", lease], in: cluster.directory)
        try await eventually("\(keeper.errors)") {
            keeper.output.components(separatedBy: "keepalived with TTL(\(Self.ttlSeconds))").count
                > 5
        }
        #expect(try await client.leaseCount() == 1)
        _ = try kvctl(cluster, "lease", "revoke", lease)
        #expect(try await keeper.exitCode() == 1)
        #expect(keeper.output.hasSuffix("lease \(lease) expired or revoked.\n"))
    }
}
