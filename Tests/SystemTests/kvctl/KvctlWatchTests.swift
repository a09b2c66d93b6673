import Foundation
import MartletHTTP2
import MartletProcessSupport
import Testing

/// `kvctl watch … -- COMMAND` against real members.
@Suite("Commands that kvctl runs on changes", .serialized)
struct KvctlWatchTests {
    /// Watches `cfg/` with a shell script as the command. `$LOG` names the script's output file.
    private func watch(
        _ cluster: ProcessCluster, _ options: [String] = [], script: String
    ) throws -> BackgroundCommand {
        try BackgroundCommand(
            ProcessCluster.program("kvctl"),
            ["--endpoints", cluster.endpoints, "watch", "cfg/", "--prefix"] + options
                + ["--", "sh", "-c", script],
            in: cluster.directory, environment: ["LOG": logFile(cluster)])
    }

    private func logFile(_ cluster: ProcessCluster) -> String {
        cluster.directory.appendingPathComponent("log").path
    }

    private func lines(_ cluster: ProcessCluster) -> [String] {
        let text = try? String(contentsOfFile: logFile(cluster), encoding: .utf8)
        return (text ?? "").split(separator: "\n").map(String.init)
    }

    private static let note = #"echo "$ETCD_WATCH_REVISION" >> "$LOG""#

    @Test(
        "the command receives the current state and then each revision, on stdin and in variables")
    func runs() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        _ = try await client.put("cfg/a", "1")
        let second = try await client.put("cfg/b", "two\nlines")
        let watch = try watch(
            cluster,
            script: """
                {
                  echo "$ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_REVISION"
                  echo "${ETCD_WATCH_VALUE-unset}"
                  cat
                  echo end
                } >> "$LOG"
                """)
        try await eventually("\(watch.errors)") { lines(cluster).filter { $0 == "end" }.count == 1 }
        let first = lines(cluster)
        #expect(first[0] == "PUT cfg/b \(second)")
        #expect(Array(first[1...2]) == ["two", "lines"])
        #expect(first.count == 6)
        let events = try first[3...4].map { line in
            try #require(
                try JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any])
        }
        #expect(events.map { $0["key"] as? String } == ["cfg/a", "cfg/b"])
        #expect(events.map { $0["value"] as? String } == ["1", "two\nlines"])

        try FileManager.default.removeItem(atPath: logFile(cluster))
        _ = try run(
            ProcessCluster.program("kvctl").path,
            ["--endpoints", cluster.endpoints, "del", "cfg/", "--prefix"])
        try await eventually("\(watch.errors)") { lines(cluster).last == "end" }
        let deletion = lines(cluster)
        // One revision deleted both keys, so there is one run with two events.
        #expect(Array(deletion[0...1]) == ["DELETE cfg/b \(second + 1)", "unset"])
        #expect(deletion.count == 5)
        #expect(deletion[2...3].allSatisfy { $0.contains(#""type":"DELETE""#) })
    }

    @Test("with --no-initial, the command runs once per revision, in order and without overlap")
    func oneAtATime() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let before = try await client.put("cfg/a", "0")
        let watch = try watch(
            cluster, ["--no-initial"],
            script: """
                mkdir "$LOG.lock" || echo overlap >> "$LOG"
                sleep 0.03
                rmdir "$LOG.lock"
                \(Self.note)
                """)
        // The only sign that the watch is established is that its command runs for a change.
        try await eventually("\(watch.errors)") {
            _ = try await client.put("cfg/probe", "x")
            return !lines(cluster).isEmpty
        }
        var last: Int64 = 0
        for number in 0..<20 { last = try await client.put("cfg/a", "\(number)") }
        try await eventually("\(lines(cluster)) \(watch.errors)") {
            lines(cluster).last == "\(last)"
        }
        let revisions = try lines(cluster).map { try #require(Int64($0)) }
        #expect(revisions[0] > before)
        #expect(revisions == Array(revisions[0]...last))
    }

    @Test("--debounce merges a burst of changes into one run")
    func debounce() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let watch = try watch(
            cluster, ["--debounce", "3s"],
            script: #"echo "$ETCD_WATCH_REVISION $(wc -l)" >> "$LOG""#)
        try await eventually("\(watch.errors)") { lines(cluster).count == 1 }
        var last: Int64 = 0
        for number in 0..<10 { last = try await client.put("cfg/\(number)", "x") }
        try await eventually("\(watch.errors)") { lines(cluster).count == 2 }
        #expect(lines(cluster)[1] == "\(last) 10")
    }

    @Test("a failed run is reported, and its events are delivered again with the next change")
    func retry() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let watch = try watch(
            cluster, ["--no-initial"],
            script: #"echo "$(wc -l)" >> "$LOG"; test -e "$LOG.good" || exit 7"#)
        try await eventually("\(watch.errors)") {
            _ = try await client.put("cfg/probe", "x")
            return !lines(cluster).isEmpty
        }
        try await eventually("\(watch.errors)") {
            watch.errors.contains("sh failed with exit code 7 at revision")
        }
        // Every run so far has failed, so each one also received the events of the earlier runs.
        let runs = lines(cluster).count
        #expect(lines(cluster).compactMap(Int.init) == Array(1...runs))
        #expect(
            FileManager.default.createFile(atPath: logFile(cluster) + ".good", contents: nil))
        _ = try await client.put("cfg/a", "1")
        try await eventually("\(watch.errors)") { lines(cluster).count > runs }
        let good = try #require(Int(lines(cluster)[runs]))
        #expect(good > runs)
        _ = try await client.put("cfg/a", "2")
        // After a successful run, the next one receives only new events.
        try await eventually("\(lines(cluster))") { lines(cluster).last == "1" }
        #expect(watch.isRunning)
    }

    @Test("--on-error stop exits with the command's exit code")
    func stop() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let watch = try watch(cluster, ["--on-error", "stop"], script: "exit 9")
        #expect(try await watch.exitCode() == 9)
    }

    @Test("no event is lost or duplicated when the server is killed and restarted")
    func reconnect() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let first = try await client.put("cfg/a", "1")
        let watch = try watch(cluster, script: Self.note)
        try await eventually("\(watch.errors)") { !lines(cluster).isEmpty }
        let second = try await client.put("cfg/a", "2")
        try await eventually("\(watch.errors)") { lines(cluster).count == 2 }
        await client.connection.close()
        cluster.kill9(0)
        try await eventually("\(watch.errors)") { watch.errors.contains("retrying") }
        try cluster.start(0)
        try await cluster.waitUntilServing()
        let again = try await cluster.connect()
        let third = try await again.put("cfg/a", "3")
        try await eventually("\(watch.errors)") { lines(cluster).count >= 3 }
        #expect(watch.errors.contains("the watch resumed at"))
        let fourth = try await again.put("cfg/a", "4")
        try await eventually("\(watch.errors)") { lines(cluster).count >= 4 }
        #expect(lines(cluster) == [first, second, third, fourth].map { "\($0)" })
    }

    @Test("the watch fails over to another member when its own is killed")
    func failover() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let watch = try watch(cluster, script: Self.note)
        try await eventually("\(watch.errors)") { lines(cluster).count == 1 }
        let client = try await cluster.connect(2)
        let before = try await client.put("cfg/a", "1")
        try await eventually("\(watch.errors)") { lines(cluster).last == "\(before)" }
        // The watch started on the first endpoint.
        cluster.kill9(0)
        var after: Int64 = 0
        try await eventually("\(cluster.log(2))") {
            after = (try? await client.put("cfg/a", "2")) ?? 0
            return after > 0
        }
        try await eventually("\(watch.errors)") { lines(cluster).last == "\(after)" }
        let revisions = try lines(cluster).dropFirst().map { try #require(Int64($0)) }
        #expect(revisions == Array(before...after))
    }

    @Test("reads the state again when the history it needs is compacted")
    func compaction() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        let watch = try watch(cluster, ["--debounce", "50ms"], script: Self.note)
        try await eventually("\(watch.errors)") { lines(cluster).count == 1 }
        // 1. Stop kvctl, and write more than the connection can buffer.
        watch.send(SIGSTOP)
        let value = [UInt8](repeating: UInt8(ascii: "x"), count: 1_000_000)
        var last: Int64 = 0
        for number in 0..<60 { last = try await client.put("cfg/\(number % 3)", bytes: value) }
        try await client.compact(revision: last)
        // 2. Resume it. The next revision that it needs has been compacted.
        watch.send(SIGCONT)
        try await eventually("\(lines(cluster)) \(watch.errors)") {
            lines(cluster).last == "\(last)"
        }
        #expect(watch.errors.contains("is compacted; reading the state again"))
        // 3. The watch then continues normally.
        let next = try await client.put("cfg/a", "1")
        try await eventually("\(watch.errors)") { lines(cluster).last == "\(next)" }
    }

    @Test("--env and --json update their files before the command runs")
    func files() async throws {
        let harness = try await KvctlHarness()
        let (variables, json) = (harness.path("web.env"), harness.path("web.json"))
        func text(_ path: String) -> String? { try? String(contentsOfFile: path, encoding: .utf8) }
        _ = try await harness.client.put("cfg/port", "80")
        _ = try await harness.client.put("cfg/name", "a b")
        try "old".write(toFile: variables, atomically: true, encoding: .utf8)
        #expect(chmod(variables, 0o600) == 0)
        let watch = try harness.start([
            "watch", "cfg/", "--prefix", "--env", variables, "--json", json, "--", "sh", "-c",
            #". "$DIR/web.env"; echo "$PORT" >> "$DIR/ports""#,
        ])
        try await eventually("\(watch.errors)") { text(harness.path("ports")) == "80\n" }
        #expect(text(variables) == "NAME='a b'\nPORT=80\n")
        #expect(text(json) == "{\n  \"name\": \"a b\",\n  \"port\": \"80\"\n}\n")
        let attributes = try FileManager.default.attributesOfItem(atPath: variables)
        #expect(attributes[.posixPermissions] as? Int == 0o600)

        _ = try await harness.client.put("cfg/port", "81")
        _ = try harness.kvctl("del", "cfg/name")
        try await eventually("\(watch.errors)") { text(harness.path("ports")) == "80\n81\n81\n" }
        #expect(text(variables) == "PORT=81\n" && text(json) == "{\n  \"port\": \"81\"\n}\n")

        let alone = try harness.start(["watch", "cfg/port", "--env", harness.path("alone.env")])
        try await eventually("\(alone.errors)") {
            text(harness.path("alone.env")) == "CFG_PORT=81\n"
        }
        let refused = try harness.kvctl("watch", "cfg/", "--env", variables, "--rev", "1")
        #expect(refused.code != 0 && refused.errors.contains("omit --rev"))
        let missing = try harness.kvctl(
            "watch", "cfg/", "--prefix", "--env", harness.path("no/file"))
        #expect(missing.code == 1 && missing.errors.contains("no/file: No such file"))
    }

    @Test("SIGTERM stops the running command and then the watch")
    func termination() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let watch = try watch(
            cluster,
            script: """
                trap 'echo ended >> "$LOG"; exit 0' TERM
                echo up >> "$LOG"
                while :; do sleep 0.05; done
                """)
        try await eventually("\(watch.errors)") { lines(cluster) == ["up"] }
        watch.send(SIGTERM)
        #expect(try await watch.exitCode() == 128 + SIGTERM)
        #expect(lines(cluster) == ["up", "ended"])
    }
}
