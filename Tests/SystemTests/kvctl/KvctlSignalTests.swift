import Foundation
import MartletProcessSupport
import Testing

/// Signals to kvctl while it runs a command.
@Suite("Signals and registrations", .serialized)
struct KvctlSignalTests {
    private func text(_ path: String) -> String {
        (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
    }

    private func isRunning(_ process: Int32) -> Bool { kill(process, 0) == 0 }

    /// A service that logs the signals it receives. It creates `$DIR/up` once its traps are set.
    private static let service = """
        for s in USR1 USR2 QUIT; do trap "echo $s >> '$DIR/got'" $s; done
        trap 'exit 0' TERM
        touch "$DIR/up"
        while :; do sleep 0.05; done
        """

    @Test(
        "every signal is forwarded to the service, which stays registered",
        arguments: [true, false])
    func passedOn(isRegistered: Bool) async throws {
        let harness = try await KvctlHarness()
        let command = ["--", "bash", "-c", Self.service]
        let holder = try harness.start(
            (isRegistered ? ["lease", "run", "--put", "svc=up"] : ["watch", "none"]) + command)
        try await eventually("\(holder.errors)") {
            FileManager.default.fileExists(atPath: harness.path("up"))
        }
        var expected = ""
        // On SIGQUIT, a watch exits after its command does.
        for (name, number) in [("USR1", SIGUSR1), ("USR2", SIGUSR2), ("QUIT", SIGQUIT)] {
            holder.send(number)
            expected += name + "\n"
            try await eventually("\(name): \(holder.errors)") {
                text(harness.path("got")) == expected
            }
        }
        if isRegistered { #expect(try await harness.client.count(prefix: "svc") == 1) }
        holder.send(SIGTERM)
        #expect(try await holder.exitCode() == (isRegistered ? 0 : 128 + SIGTERM))
        #expect(try await harness.client.count(prefix: "svc") == 0)
    }

    @Test(
        "when kvctl dies, the service and its child processes are stopped too",
        arguments: [SIGKILL, SIGTERM, SIGHUP, SIGALRM])
    func leftBehind(number: Int32) async throws {
        let harness = try await KvctlHarness()
        let holder = try harness.start([
            "lease", "run", "--put", "svc=up", "--", "bash", "-c",
            #"sleep 600 & echo $! > "$DIR/worker"; echo $$ > "$DIR/shell"; wait"#,
        ])
        try await eventually("\(holder.errors)") { !text(harness.path("shell")).isEmpty }
        let processes = try ["worker", "shell"].map { name in
            try #require(Int32(text(harness.path(name)).dropLast()))
        }
        #expect(processes.allSatisfy(isRunning))
        holder.send(number)
        try await eventually("\(processes)") { !processes.contains(where: isRunning) }
        #expect(try await holder.exitCode() == 128 + number)
    }

    @Test("of two copies the newer owns the key, and the other registers again after it")
    func twoCopies() async throws {
        let harness = try await KvctlHarness()
        func copy(_ name: String) async throws -> BackgroundCommand {
            let copy = try harness.start([
                "lease", "run", "--put", "svc=\(name)", "--", "sleep", "600",
            ])
            try await registered(name)
            return copy
        }
        func registered(_ name: String) async throws {
            try await eventually("\(name) is registered") {
                try await harness.client.all(prefix: "svc") == ["svc": name]
            }
        }
        let first = try await copy("first")
        _ = try harness.kvctl("del", "svc")
        try await registered("first")
        let second = try await copy("second")
        try await eventually("\(first.errors)") { first.errors.contains("has overwritten svc") }
        // Not even a new lease makes the first copy take the key back.
        let lease = try #require(first.errors.firstMatch(of: /lease (\w+) is active/)).1
        _ = try harness.kvctl("lease", "revoke", String(lease))
        try await eventually("\(first.errors)") { first.errors.ranges(of: "is active").count == 2 }
        #expect(try await harness.client.version(of: "svc") == 2)
        second.send(SIGTERM)
        try await registered("first")
        first.send(SIGTERM)
        _ = try await first.exitCode()
        #expect(try await harness.client.count(prefix: "svc") == 0)
    }

    @Test("a watch detects a recreated cluster and runs its command for the new state")
    func rebuilt() async throws {
        let harness = try await KvctlHarness()
        let cluster = harness.cluster
        for number in 0..<5 { _ = try await harness.client.put("cfg/a", "old \(number)") }
        let runner = try harness.start([
            "watch", "cfg/", "--prefix", "--", "sh", "-c", #"cat >> "$DIR/runs""#,
        ])
        let viewer = try harness.start(["watch", "cfg/", "--prefix"])
        try await eventually("\(runner.errors)") { text(harness.path("runs")).contains("old 4") }
        // The only sign that the second watch is established is that it reports a change.
        try await eventually("\(viewer.errors)") {
            _ = try await harness.client.put("cfg/a", "probe")
            return viewer.output.contains("probe")
        }
        await harness.client.connection.close()
        cluster.kill9(0)
        try FileManager.default.removeItem(atPath: cluster.dataDirectory(0))
        try cluster.start(0)
        try await cluster.waitUntilServing()
        let client = try await cluster.connect()
        _ = try await client.put("cfg/a", "new")
        try await eventually("\(runner.errors)") { text(harness.path("runs")).contains("new") }
        try await eventually("\(viewer.errors)") { viewer.output.contains("cfg/a\nnew\n") }
        #expect(runner.errors.contains("the cluster was rebuilt"))
        _ = try await client.put("cfg/a", "newer")
        try await eventually("\(runner.errors)") { text(harness.path("runs")).contains("newer") }
        try await eventually("\(viewer.errors)") { viewer.output.contains("newer") }
    }
}
