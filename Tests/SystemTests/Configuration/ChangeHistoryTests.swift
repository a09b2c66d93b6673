import Foundation
import MartletProcessSupport
import Testing

/// Change history, rollback, confirmed commits and validation through `kvctl`.
@Suite("Change history and confirmed commits", .serialized)
struct ChangeHistoryTests {
    @Test("history, blame and rollback work after a compaction")
    func undone() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.kvctl("put", "config/a", "limit: 10", "-m", "first")
        let revision = try await harness.client.put("config/program", "1")
        _ = try harness.kvctl("put", "config/a", "limit: 1000000", "-m", "more room")
        _ = try harness.kvctl("put", "config/b", "new")
        let last = try await harness.client.put("other", "1")
        _ = try harness.kvctl("compaction", "\(last)")
        let history = try harness.kvctl("history", "config/a").output
        #expect(history.contains(": more room\n- limit: 10\n+ limit: 1000000\n"))
        let blame = try harness.kvctl("blame", "config").output
        #expect(blame.contains("more room") && blame.contains("an application"))

        let shown = try harness.kvctl(
            "rollback", "config", "--to", "\(revision)", "--dry-run", "--diff")
        #expect(
            shown.output.hasPrefix(
                "~ config/a\n    - limit: 1000000\n    + limit: 10\n- config/b\n"))
        #expect(try harness.kvctl("get", "config/b").code == 0, "nothing is changed yet")
        let back = try harness.kvctl("rollback", "config", "--to", "\(revision)", "-m", "too much")
        #expect(back.output.hasSuffix("rolled back 2 keys to revision \(revision)\n"))
        #expect(try harness.kvctl("get", "config/a", "--raw").output == "limit: 10")
        #expect(try harness.kvctl("get", "config/b").code == 1)
        #expect(try harness.kvctl("history", "config/a").output.contains(": too much\n"))
        #expect(
            try harness.kvctl("rollback", "config", "--to", "\(revision)").errors.contains(
                "nothing was changed, but it is not known"))
        for wrong in ["999999", "2999-01-01"] {
            let refused = try harness.kvctl("rollback", "config", "--to", wrong)
            #expect(refused.code == 1 && refused.errors.contains("in the future"), "\(refused)")
        }
    }

    @Test("a rollback to a time before the first write is rejected")
    func beforeHistory() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.kvctl("put", "config/a", "1")
        let refused = try harness.kvctl("rollback", "config", "--to", "1h")
        #expect(refused.code == 1)
        #expect(try harness.kvctl("get", "config/a", "--raw").output == "1")
        #expect(try harness.kvctl("diff", "config", "--from", "1h").output.hasPrefix("+ config/a"))
        let start = try #require(refused.errors.firstMatch(of: /begins at ([^;]+);/), "\(refused)")
            .1
        try await eventually("the time that it names is accepted") {
            try harness.kvctl("rollback", "config", "--to", String(start)).errors.contains(
                "nothing differs")
        }
    }

    @Test("a rollback to a time includes automatic changes")
    func times() async throws {
        let harness = try await KvctlHarness()
        let client = harness.client
        _ = try harness.kvctl("put", "config/a", "10")
        _ = try await client.put("config/a", "20")
        // The argument has whole seconds, so keep it clear of both changes.
        try await Task.sleep(for: .seconds(2))
        let between = Date()
        try await Task.sleep(for: .seconds(2))
        _ = try await client.put("config/a", "99999")
        #expect(
            try harness.kvctl("diff", "config", "--from", between.ISO8601Format()).output.hasPrefix(
                "~ config/a\n"))
        let age = Int(Date().timeIntervalSince(between).rounded(.up))
        let back = try harness.kvctl("rollback", "config", "--to", "\(age)s")
        #expect(back.code == 0, "\(back.errors)")
        #expect(try harness.kvctl("get", "config/a", "--raw").output == "20")
    }

    @Test("a change that cannot be applied completely writes nothing")
    func refusedBefore() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script(
            """
            mkdir -p $DIR/many $DIR/two
            for i in $(seq 2001); do echo $i > $DIR/many/$i; done
            printf 5 > $DIR/two/good; printf x > $DIR/two/port
            """)
        let many = try harness.kvctl(
            "import", harness.path("many"), "--prefix", "m/", "--confirm-within", "1m")
        #expect(many.code == 1 && many.errors.contains("at most 2000 keys"), "\(many.errors)")
        #expect(try harness.kvctl("get", "m/", "--prefix").output.isEmpty)

        let start = try await harness.client.put("c/port", "old")
        _ = try harness.kvctl("put", "c/port", "80")
        _ = try harness.kvctl("rules", "set", "c/port", "integer")
        let importing = ["import", harness.path("two"), "--prefix", "c/"]
        for arguments in [
            importing, importing + ["--dry-run"], ["rollback", "c", "--to", "\(start)"],
        ] {
            let refused = try run(
                ProcessCluster.program("kvctl").path, arguments,
                environment: ["MARTLET_ENDPOINTS": harness.cluster.endpoints])
            #expect(
                refused.code == 1
                    && refused.errors.contains(
                        "1 value failed validation, so nothing was written"),
                "\(refused.errors)")
        }
        #expect(try harness.kvctl("get", "c/", "--prefix").output.contains("80"))
        #expect(try harness.kvctl("get", "c/good").code == 1)
        let dry = try harness.kvctl("import", harness.path("many"), "--prefix", "m/", "--dry-run")
        #expect(dry.code == 0 && dry.errors.contains("would import: 2001 new"), "\(dry.errors)")
    }

    @Test("an unconfirmed change is reverted even if the leader is killed")
    func confirmed() async throws {
        let harness = try await KvctlHarness(size: 3)
        _ = try harness.kvctl("put", "config/a", "good")
        _ = try harness.kvctl("put", "config/c", "good")
        let change = try harness.kvctl(
            "txn", "--confirm-within", "12s", "-m", "looks fine",
            input: "\nput config/a bad\nput config/b bad\nput config/c bad\n\n\n")
        #expect(change.errors.contains("unless you run: kvctl confirm "))
        _ = try harness.kvctl("put", "config/c", "somebody's")
        harness.cluster.kill9(try await harness.cluster.leader())
        try await eventually("the change is reverted") {
            try harness.kvctl("get", "config/a", "--raw").output == "good"
        }
        #expect(try harness.kvctl("get", "config/b").code == 1)
        #expect(try harness.kvctl("get", "config/c", "--raw").output == "somebody's")
        let list = try harness.kvctl("confirm").output
        #expect(
            list.contains("  reverted ")
                && list.contains("not reverted, because they were changed again: config/c"))
        #expect(
            try harness.kvctl("history", "config/a").output.contains(
                "taken back, not confirmed in time: looks fine"))
    }

    @Test("a confirmed change persists, and a late confirmation fails")
    func confirming() async throws {
        let harness = try await KvctlHarness()
        let change = try harness.kvctl("put", "a", "1", "--confirm-within", "1h")
        let words = change.errors.split(separator: " ")
        let id = String(try #require(words.last).trimmingCharacters(in: .whitespacesAndNewlines))
        let second = try harness.kvctl("put", "a", "2", "--confirm-within", "1h")
        #expect(second.code == 1 && second.errors.contains("kvctl confirm \(id)"))
        let pending: String = try harness.kvctl("confirm").output
        #expect(pending.contains(try Regex("\(id)  pending, 3[0-9]{3}")), "\(pending)")
        #expect(try harness.kvctl("confirm", id).output == "confirmed\n")
        let late = try harness.kvctl("confirm", id)
        #expect(late.code == 1 && late.errors.contains("too late: confirmed"))
        #expect(try harness.kvctl("get", "a", "--raw").output == "1")

        // An import writes a pending value again, so that the deadline does not revert it.
        _ = try harness.script("mkdir $DIR/same; printf 1 > $DIR/same/b")
        let trial = try harness.kvctl(
            "import", harness.path("same"), "--prefix", "s/", "--confirm-within", "1h")
        #expect(trial.code == 0)
        let again = try harness.kvctl("import", harness.path("same"), "--prefix", "s/")
        #expect(again.code == 0 && again.errors.contains("1 changed"), "\(again)")

        let other = try harness.kvctl("del", "a", "--confirm-within", "1h")
        let otherID = String(
            try #require(other.errors.split(separator: " ").last)
                .trimmingCharacters(in: .whitespacesAndNewlines))
        #expect(try harness.kvctl("get", "a").code == 1)
        let back = try harness.kvctl("confirm", otherID, "--revert", "-m", "it was needed")
        #expect(back.output == "reverted\n")
        #expect(try harness.kvctl("history", "a").output.contains(": taken back, it was needed"))
        #expect(try harness.kvctl("get", "a", "--raw").output == "1")
        #expect(back.errors.isEmpty)

        let overwritten = try harness.kvctl("put", "a", "5", "--confirm-within", "1h")
        _ = try harness.kvctl("put", "a", "6")
        let overwrittenID = try #require(
            overwritten.errors.split(whereSeparator: \.isWhitespace).last)
        let skipped = try harness.kvctl("confirm", String(overwrittenID), "--revert")
        #expect(skipped.errors.contains("not reverted, because they were changed again: a\n"))
        #expect(try harness.kvctl("get", "a", "--raw").output == "6")
    }

    @Test("every member validates the writes of every client", .needs(.etcdctl))
    func rules() async throws {
        let harness = try await KvctlHarness(size: 3)
        _ = try harness.kvctl("put", "config/port", "http")
        let set = try harness.kvctl("rules", "set", "config/port", "integer", "1..65535")
        #expect(set.output.hasPrefix("config/port: ") && set.output.hasSuffix("OK\n"))
        #expect(set.errors.contains("1 existing key violates the rule"))
        for position in 0..<3 {
            let endpoint = "http://127.0.0.1:\(harness.cluster.clientPorts[position])"
            let refused = try run(
                "etcdctl", ["--endpoints", endpoint, "put", "config/port", "70000"],
                environment: ["ETCDCTL_API": "3"])
            #expect(refused.code != 0)
            #expect(
                refused.errors.contains("InvalidArgument")
                    || refused.errors.contains("70000 is greater"))
            #expect(
                refused.errors.contains("config/port: 70000 is greater than the maximum, 65535"))
        }
        #expect(try harness.kvctl("put", "config/port", "80").code == 0)
        // A member that learns of a new rule while a write is in flight validates that write again.
        for most in 66_000..<66_012 {
            _ = try await harness.client.put("martlet/rules/config/port", "integer 1..\(most)")
            let endpoint = "http://127.0.0.1:\(harness.cluster.clientPorts[most % 3])"
            let refused = try run(
                "etcdctl", ["--endpoints", endpoint, "put", "config/port", "70000"],
                environment: ["ETCDCTL_API": "3"])
            #expect(refused.errors.contains("greater than the maximum"), "\(refused.errors)")
        }
        // A branch that might not run is validated too, as are large values, which go to a worker
        // thread.
        let txn = try harness.kvctl(
            "txn", input: "val(\"x\") = \"y\"\n\nput config/port no\n\n\n")
        #expect(txn.code == 1 && txn.errors.contains("integer"))
        #expect(try harness.kvctl("rules", "set", "config/big", "json").code == 0)
        for (text, isFine) in [
            ("[\"\(String(repeating: "x", count: 300_000))\"]", true),
            ("[\(String(repeating: "1,", count: 100_000))", false),
        ] {
            let put = try harness.kvctl("put", "config/big", "-", input: text)
            #expect((put.code == 0) == isFine, "\(put.errors.prefix(300))")
        }
        #expect(try harness.kvctl("rules", "set", "offset", "integer", "-10..10").code == 0)
        #expect(try harness.kvctl("put", "offset", "--", "-3").code == 0)
        // A schema file can have a byte-order mark and CRLF line endings.
        let schema = "\u{feff}{\"enum\": [\"gr\u{fc}n\"]}\r\n".data(using: .utf8)
        try #require(schema).write(to: URL(filePath: harness.path("color.json")))
        let colors = try harness.kvctl(
            "rules", "set", "color", "schema", "--file", harness.path("color.json"))
        #expect(colors.code == 0, "\(colors.errors)")
        #expect(try harness.kvctl("put", "color", "\"gr\u{fc}n\"").code == 0)
        #expect(try harness.kvctl("put", "color", "\"rot\"").code == 1)
        // A rule for all keys does not prevent its own deletion.
        #expect(try harness.kvctl("rules", "set", "--all", "integer").code == 0)
        #expect(try harness.kvctl("put", "x", "y").code == 1)
        #expect(try harness.kvctl("rules", "del", "--all").code == 0)
        #expect(try harness.kvctl("put", "x", "y").code == 0)
        let broken = try harness.kvctl("rules", "set", "x", "schema", "{\"$ref\": \"#/a\"}")
        #expect(broken.code == 2 && !broken.errors.isEmpty)
    }

    @Test(
        "a rollback to a compacted revision uses the change history and warns that it is incomplete",
        .needs(.etcdctl))
    func compactedPast() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.kvctl("put", "app/b", "first")
        let moment = try await harness.client.put("app/gone", "1")
        _ = try await harness.client.put("app/b", "a program's")
        _ = try harness.kvctl("put", "app/b", "last")
        let deletion = ["--endpoints", harness.cluster.endpoints, "del", "app/gone"]
        #expect(
            try run("etcdctl", deletion, environment: ["ETCDCTL_API": "3"]).output == "1\n")
        _ = try harness.kvctl("compaction", "\(try await harness.client.put("z", ""))")
        let back = try harness.kvctl("rollback", "app", "--to", "\(moment)", "--dry-run", "--diff")
        #expect(back.output == "~ app/b\n    - last\n    + first\n", "\(back.output)")
        #expect(back.errors.contains("keys that an application has deleted since are missing"))
        #expect(try harness.kvctl("put", "app/b", "--from-rev", "\(moment)").code == 0)
        #expect(try harness.kvctl("get", "app/b", "--raw").output == "first")
    }
}
