import Foundation
import MartletProcessSupport
import Testing

/// Runs every kvctl command with `-w json`. A new command fails the test until it is added here.
@Suite("kvctl -w json")
struct JSONOutputTests {
    @Test("every command prints JSON, and confirmed commits include their ID")
    func everyCommand() async throws {
        let walk = try await Walk(harness: KvctlHarness(size: 3))
        try await walk.keys()
        try await walk.changes()
        try await walk.streams()
        try await walk.cluster()
        try await walk.members()
        try await walk.users()
        #expect(walk.remaining.isEmpty, "add these commands to this test")
    }
}

private final class Walk {
    private let harness: KvctlHarness
    /// The commands that have not run yet, such as `lease grant`.
    private(set) var remaining: Set<String>

    init(harness: KvctlHarness) throws {
        self.harness = harness
        func leaves(of command: [String: Any]) -> [String] {
            (command["subcommands"] as? [[String: Any]] ?? []).flatMap { child in
                let name = child["commandName"] as? String ?? ""
                let below = leaves(of: child)
                return below.isEmpty ? [name] : below.map { "\(name) \($0)" }
            }
        }
        let help = try Self.parse(harness.kvctl("--experimental-dump-help").output)
        remaining = Set(leaves(of: try #require(help["command"] as? [String: Any])))
        remaining.remove("help")
        #expect(remaining.count > 60)
    }

    /// Fails unless the text is one JSON document. Returns its members if it is an object.
    private static func parse(_ text: String, _ line: String = "") throws -> [String: Any] {
        let json = try? JSONSerialization.jsonObject(with: Data(text.utf8))
        try #require(json != nil, "kvctl \(line) printed \(text.debugDescription)")
        return json as? [String: Any] ?? [:]
    }

    private func arguments(_ line: String) -> [String] {
        remaining = remaining.filter { !(line + " ").hasPrefix($0 + " ") }
        return ["-w", "json"]
            + line.split(separator: " ").map {
                $0.replacingOccurrences(of: "$DIR", with: harness.cluster.directory.path)
            }
    }

    /// Repeats a command until it exits as expected: the cluster may not be ready for it yet.
    private func output(_ line: String, input: String? = nil, codes: [Int32]) async throws -> String
    {
        var result = (output: "", errors: "", code: Int32(0))
        try await eventually("kvctl \(line): \(result.errors)") {
            result = try run(
                ProcessCluster.program("kvctl").path, arguments(line),
                environment: [
                    "MARTLET_ENDPOINTS": harness.cluster.endpoints, "VISUAL": "echo edited >",
                ], input: input)
            return codes.contains(result.code)
        }
        return result.output
    }

    @discardableResult
    private func json(
        _ line: String, input: String? = nil, codes: [Int32] = [0]
    ) async throws -> [String: Any] {
        try Self.parse(try await output(line, input: input, codes: codes), line)
    }

    private func each(_ lines: String...) async throws {
        for line in lines { try await json(line) }
    }

    /// For a command that runs until it is stopped, and prints a document per line.
    private func stream(_ line: String) async throws {
        let command = try harness.start(arguments(line))
        try await eventually("kvctl \(line): \(command.errors)") {
            command.output.hasSuffix("\n")
        }
        command.send(SIGTERM)
        _ = try await command.exitCode()
        for text in command.output.split(separator: "\n") { _ = try Self.parse(String(text), line) }
    }

    func keys() async throws {
        // This waits for the cluster version, without which no change would be retained.
        try await json("history purge nothing --no-compact --allow-empty")
        _ = try harness.script(
            #"mkdir "$DIR/in" "$DIR/new"; printf 1 >"$DIR/in/n"; printf 2 >"$DIR/new/n""#)
        try await each(
            "put app/a 1", "get app/a", "get app/ --prefix --count-only", "ls app", "tree",
            "del app/none", "del app/a --dry-run", "edit app/a", "edit app/a",
            "import $DIR/in --prefix app/ --dry-run", "import $DIR/in --prefix app/",
            "import $DIR/in --prefix app/", "export app/ $DIR/out",
            "put /services/web/a 10.0.0.1:80", "service list", "service show web",
            "service drain web a", "service resume web a", "service weight web a 2")
        try await json("txn", input: "\nget app/a\n\n\n")
    }

    func changes() async throws {
        try await each(
            "history show app/a", "history keep app/ --versions 60", "history keep",
            "history keep app/ --stop", "history purge app/a --no-compact", "diff app --from 1",
            "blame app",
            "undo app --dry-run", "rollback app --to 1 --dry-run", "rollback none --to 1",
            "rules set app/n integer", "rules list", "rules test app/n 5", "rules test other 5",
            "rules test app/n", "rules set app/a integer --dry-run", "rules del app/n",
            "rollout start app --from $DIR/new --to 10%", "rollout status", "rollout list",
            "rollout abort app", "rollout start app/n 3 --to 10%", "rollout abort app/n",
            "rollout start app --from $DIR/new --to 10%", "rollout widen app --to 50%",
            "rollout promote app --no-require-applied", "put app/ttl 1 --ttl 1h",
            "put martlet/apps/shop/instances/1 unknown", "rollout status --app shop",
            "rollout retry --app shop", "readers app/n", "run app --explain")
        for line in [
            "put app/b 1", "del app/b", "edit app/c", "txn", "import $DIR/in --prefix app/",
            "undo app", "rollback app --to 1",
        ] {
            let result = try await json("\(line) --confirm-within 1h", input: "\nput app/t 1\n\n\n")
            let id = try #require(result["confirmation_id"] as? String, "\(line)")
            let pending = try await json("confirm")["pending"] as? [[String: Any]]
            #expect(pending?.map { $0["lease"] as? String } == [id], "\(line)")
            #expect(try await json("confirm \(id)")["outcome"] as? String == "confirmed")
        }
        let ended = try #require(try await json("confirm")["ended"] as? [[String: Any]])
        #expect(
            ended.last?["restored_count"] as? Int == 0 && ended.last?["left_count"] as? Int == 0)
        try await each("put app/n many", "rules set app/n integer")
        let invalid = try await json("rules test app/", codes: [1])["violations"] as? [Any]
        #expect(invalid?.count == 1)
        #expect(try await json("rules test app/n x", codes: [1])["valid"] as? Bool == false)
    }

    func streams() async throws {
        let number = try #require(try await json("lease grant 3600")["ID"] as? Int)
        let lease = String(number, radix: 16)
        try await each(
            "lease timetolive \(lease) --keys", "lease list", "lease keep-alive \(lease) --once",
            "lease revoke \(lease)", "locks")
        for line in ["watch app/ --prefix --rev 1", "lock l", "elect e me"] {
            try await stream(line)
        }
        // The output of these is that of their command.
        #expect(try await json("lease run --ttl 60 --put k=v -- echo {}").isEmpty)
        #expect(try await json("lock l -- echo {}").isEmpty)
        #expect(try await json("run app/ --once -- echo {}").isEmpty)
    }

    func cluster() async throws {
        try await each(
            "version", "endpoint health", "endpoint status", "alarm list", "alarm disarm", "space",
            "compaction 2", "snapshot save $DIR/snapshot", "snapshot status $DIR/snapshot",
            "snapshot restore $DIR/snapshot --data-dir $DIR/restored --no-fence",
            "snapshot export $DIR/etcd.db", "endpoint hashkv")
        try await json("doctor", codes: [0, 1])
        let load: [String: Any] = try await json("top --interval 100ms --limit 2")
        #expect((load["members"] as? [Any])?.count == 3 && (load["clients"] as? [Any])?.count == 2)
    }

    func members() async throws {
        let cluster = harness.cluster
        func id(_ member: Any?) throws -> String {
            String(
                try #require((member as? [String: Any])?["ID"] as? NSNumber).uint64Value, radix: 16)
        }
        let members = try #require(try await json("member list")["members"] as? [[String: Any]])
        func id(named name: String) throws -> String {
            try id(members.first { $0["name"] as? String == name })
        }
        try await each("move-leader \(id(named: "n0"))")
        // It needs a member with diverged data: `DataCorruptionTests` checks its JSON.
        #expect(try await output("member resync n2", codes: [1]).isEmpty)
        #expect(cluster.terminate(2) == 0)
        try FileManager.default.removeItem(atPath: cluster.dataDirectory(2))
        let urls = "--peer-urls=http://127.0.0.1:\(cluster.peerPorts[2])"
        try await json("member remove \(id(named: "n2"))")
        let learner = try id(try await json("member add n2 --learner \(urls)")["member"])
        try await json("member update \(learner) \(urls)")
        try cluster.start(2, cluster.arguments(2) + ["--initial-cluster-state", "existing"])
        try await json("member promote \(learner)")
        try await eventually("the member announces its name") {
            try harness.kvctl("member", "list").output.contains("n2")
        }
        #expect(cluster.terminate(2) == 0)
        try await stream("member replace n2")
    }

    func users() async throws {
        try await each(
            "tls ca --dir $DIR/tls", "tls member n1 localhost --dir $DIR/tls",
            "tls client alice --dir $DIR/tls --endpoints https://localhost:2379")
        try await each(
            "user add root:pw", "user add alice:pw", "role add r", "user grant-role root root",
            "role grant-permission r read a", "user grant-role alice r", "user get alice",
            "user list", "role get r", "role list", "auth status")
        let detail = try await json("user get alice --detail")["permissions"] as? [String: [Any]]
        #expect(detail?["r"]?.count == 1)
        try await json("user passwd alice --interactive=false", input: "new\n")
        try await each(
            "user revoke-role alice r", "role revoke-permission r a", "role delete r",
            "user delete alice", "auth enable", "auth disable --user root:pw")
    }
}
