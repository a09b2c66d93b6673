import EtcdWire
import Foundation
import KVClient
import MartletProcessSupport
import Testing

/// `kvctl lock`, `kvctl elect`, and the `KVClient` functions behind them.
@Suite("Locks in kvctl and KVClient", .serialized)
struct KvctlLockTests {
    private func kvctl(
        _ cluster: ProcessCluster, _ arguments: String...
    ) throws -> BackgroundCommand {
        try BackgroundCommand(
            ProcessCluster.program("kvctl"), ["--endpoints", cluster.endpoints] + arguments,
            in: cluster.directory)
    }

    @Test("commands run one at a time, and kvctl returns their exit code")
    func oneAtATime() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let store = try await cluster.connect()
        let log = cluster.directory.appendingPathComponent("log").path
        // Overlapping commands would write two consecutive `begin` lines.
        let script = "echo begin $ETCD_LOCK_REV >> \(log); sleep 0.1; echo end >> \(log); exit 7"
        let commands = try (0..<4).map { _ in
            try kvctl(cluster, "lock", "job", "--", "sh", "-c", script)
        }
        for command in commands { #expect(try await command.exitCode() == 7) }
        let lines = try String(contentsOfFile: log, encoding: .utf8).split(separator: "\n")
        #expect(lines.count == 8)
        let revisions = stride(from: 0, to: lines.count, by: 2).compactMap {
            lines[$0].hasPrefix("begin ") && lines[$0 + 1] == "end"
                ? Int(lines[$0].dropFirst(6)) : nil
        }
        #expect(revisions.count == 4)
        // The revisions increase, so they can serve as fencing tokens.
        #expect(revisions == revisions.sorted() && Set(revisions).count == 4)
        #expect(try await store.all(prefix: "job/").isEmpty)
    }

    @Test("without a command, kvctl prints the key and holds the lock until a signal")
    func untilSignal() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let store = try await cluster.connect()
        let holder = try kvctl(cluster, "lock", "job")
        try await eventually("\(holder.errors)") { holder.output.hasSuffix("\n\n") }
        let key = String(holder.output.dropLast(2))
        #expect(try await store.all(prefix: "job/").map(\.key) == [key])
        let waiting = try kvctl(cluster, "lock", "job", "echo", "never")
        try await eventually("the second kvctl waits") {
            try await store.all(prefix: "job/").count == 2
        }
        try await eventually(waiting.errors) {
            waiting.errors.contains("waiting for \(key) (process ")
        }
        let listing = try cluster.control("locks", "job", "-w", "json").output
        let queue = try JSONDecoder().decode([[String: String]].self, from: Data(listing.utf8))
        try #require(queue.map { $0["state"] } == ["held", "waiting"])
        #expect(queue[0]["key"] == key && queue[0]["pid"] != queue[1]["pid"])
        #expect(try await store.all(prefix: "job/").values.allSatisfy { !$0.contains("never") })
        let leases = try cluster.control("lease", "list", "-w", "table").output
        #expect(leases.contains("REMAINING") && leases.contains(key))
        // A waiter leaves the queue and exits with the signal's code.
        waiting.send(SIGTERM)
        #expect(try await waiting.exitCode() == 128 + SIGTERM)
        #expect(waiting.output == "")
        #expect(try await store.all(prefix: "job/").map(\.key) == [key])
        holder.send(SIGINT)
        #expect(try await holder.exitCode() == 0)
        #expect(try await store.all(prefix: "job/").isEmpty)
    }

    @Test("a command whose lock is lost receives SIGTERM")
    func lost() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let store = try await cluster.connect()
        let signalled = cluster.directory.appendingPathComponent("signalled").path
        let script =
            "trap 'touch \(signalled); exit' TERM; echo up; while true; do sleep 0.05; done"
        let holder = try kvctl(cluster, "lock", "--ttl", "5", "job", "--", "sh", "-c", script)
        try await eventually("the command has set its trap") { holder.output.hasSuffix("up\n") }
        #expect(try await store.all(prefix: "job/").count == 1)
        cluster.kill9(0)
        #expect(try await holder.exitCode() == 1)
        #expect(FileManager.default.fileExists(atPath: signalled))
        #expect(holder.errors.contains("\"job\" was lost"), "\(holder.errors)")
    }

    @Test(
        "a revocation or deletion is reported before the next renewal, and a stubborn command is killed",
        arguments: [true, false])
    func lostAndKilled(isRevoked: Bool) async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let store = try await cluster.connect()
        let script = "trap '' TERM; sleep 600 & echo $!; wait"
        let holder = try kvctl(
            cluster, "lock", "--ttl", "600", "--grace", "1s", "job", "--", "sh", "-c", script)
        try await eventually("\(holder.errors)") { holder.output.hasSuffix("\n") }
        let worker = try #require(Int32(holder.output.dropLast()))
        let key = try #require(try await store.all(prefix: "job/").keys.first)
        let remover =
            isRevoked
            ? try kvctl(cluster, "lease", "revoke", String(key.dropFirst("job/".count)))
            : try kvctl(cluster, "del", key)
        #expect(try await remover.exitCode() == 0)
        #expect(try await holder.exitCode() == 1)
        #expect(holder.errors.contains("KILL in 1s"), "\(holder.errors)")
        #expect(kill(worker, 0) != 0)
    }

    @Test("--timeout acquires a free lock, and otherwise exits with 4 and leaves the queue")
    func timeout() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let store = try await cluster.connect()
        let holder = try kvctl(cluster, "lock", "job", "--timeout", "0")
        try await eventually("\(holder.errors)") { holder.output.hasSuffix("\n\n") }
        for timeout in ["0", "300ms"] {
            let late = try kvctl(cluster, "lock", "job", "--timeout", timeout, "--", "echo", "ran")
            #expect(try await late.exitCode() == 4)
            #expect(late.output == "" && late.errors.contains(holder.output.dropLast(2)))
            #expect(try await store.all(prefix: "job/").count == 1)
        }
        let twin = try kvctl(cluster, "lock", "/job")
        try await eventually("\(twin.errors)") { twin.errors.contains("job is held") }
        _ = try await store.put("data/key", "1")
        let blocked = try kvctl(cluster, "lock", "data")
        try await eventually("\(blocked.errors)") { blocked.errors.contains("has no lease") }
        let patient = try kvctl(cluster, "lock", "job", "--timeout", "1h", "--", "echo", "ran")
        try await eventually("it waits") { try await store.all(prefix: "job/").count == 2 }
        holder.send(SIGTERM)
        #expect(try await patient.exitCode() == 0 && patient.output == "ran\n")
    }

    @Test("elect --listen prints each successive leader")
    func election() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let store = try await cluster.connect()
        let listener = try kvctl(cluster, "elect", "boss", "--listen")
        let first = try kvctl(cluster, "elect", "boss", "ann")
        try await eventually("the first leads") { first.output.hasSuffix("\nann\n") }
        try await eventually("the listener sees it") { listener.output.contains("\nann\n") }
        let seen = cluster.directory.appendingPathComponent("seen").path
        let script = "until test -e \(seen); do sleep 0.05; done"
        let second = try kvctl(cluster, "elect", "boss", "bob", "--", "sh", "-c", script)
        try await eventually("the second waits") {
            try await store.all(prefix: "boss/").count == 2
        }
        first.send(SIGTERM)
        #expect(try await first.exitCode() == 0)
        try await eventually("\(listener.output)") {
            listener.output.split(separator: "\n").filter { !$0.hasPrefix("boss/") }
                == ["ann", "bob"]
        }
        try #require(FileManager.default.createFile(atPath: seen, contents: nil))
        #expect(try await second.exitCode() == 0)
        listener.send(SIGTERM)
        _ = try await listener.exitCode()
    }

    @Test("a lock serializes the tasks of one program, also while a member is killed")
    func tasks() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let client = try cluster.makeClient()
        let key = Array("counter".utf8)
        try await client.put(key, Array("0".utf8))
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<6 {
                group.addTask {
                    try await client.withLock(Array("job".utf8)) { hold in
                        // This read-modify-write is safe only under mutual exclusion.
                        let value = try #require(try await client.get(key)).value
                        try await Task.sleep(for: .milliseconds(20))
                        let next = Int(String(decoding: value, as: UTF8.self))! + 1
                        var write = Etcd.RequestOp()
                        write.requestPut.key = Data(key)
                        write.requestPut.value = Data("\(next)".utf8)
                        var request = Etcd.TxnRequest()
                        request.compare = [hold.isHeld]
                        request.success = [write]
                        while true {
                            do {
                                #expect(try await client.txn(request).succeeded)
                                return
                            } catch let error as KVClientError where error.isRetryable {
                                // Writing the same value again is idempotent.
                                continue
                            }
                        }
                    }
                }
            }
            try await eventually("some tasks have finished") {
                try await client.get(key)?.version ?? 0 > 2
            }
            cluster.kill9(0)
            try await group.waitForAll()
        }
        #expect(try await client.get(key)?.value == Data("6".utf8))
        await client.shutdown()
    }

    @Test("losing a lock cancels the work that it protects")
    func holdLost() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let store = try await cluster.connect()
        let client = try cluster.makeClient()
        do {
            try await client.withLock(Array("job".utf8), ttlSeconds: 8) { hold in
                var request = LeaseRevokeRequest()
                request.id = hold.leaseID
                var message: [UInt8] = []
                request.encode(into: &message)
                _ = try await store.call(.leaseRevoke, message)
                try await Task.sleep(for: hangLimit)
            }
            Issue.record("the work was not cancelled")
        } catch let error as LockLostError {
            #expect(error.name == Array("job".utf8) && error.cause == nil)
        }
        await client.shutdown()
    }
}
