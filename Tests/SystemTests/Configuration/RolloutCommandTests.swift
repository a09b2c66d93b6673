import Foundation
import MartletProcessSupport
import Testing

/// Canary rollouts from the operator's side.
@Suite("Rollouts with kvctl", .serialized)
struct RolloutCommandTests {
    @Test("one subscriber's failure reverts all subscribers to the stable values")
    func rollout() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.kvctl("put", "config/a", "good")
        let watchers = try ["web-1", "web-2,tier=canary"].map { name in
            try harness.start([
                "watch", "config/", "--prefix", "--as", name, "--", "sh", "-c",
                """
                value=$("$KVCTL" get config/a --raw); cat > "$DIR/\(name.prefix(5)).last"
                ! grep -q '"value":"bad"' "$DIR/\(name.prefix(5)).last" ||
                  { echo "bad is no value" > "$MARTLET_REASON"; exit 1; }
                """,
            ])
        }
        defer { for watcher in watchers { watcher.send(SIGTERM) } }
        func last(_ name: String) throws -> String {
            try String(contentsOfFile: harness.path("\(name).last"), encoding: .utf8)
        }
        try await eventually("both run") {
            try harness.kvctl("rollout", "status").output.split(separator: "\n")
                .count { $0.contains("up to date") } == 2
        }
        _ = try harness.script("mkdir $DIR/new; printf better > $DIR/new/a")
        #expect(
            try harness.kvctl(
                "rollout", "start", "config", "--from", harness.path("new"), "--to", "tier=canary"
            ).output.hasSuffix("staged 1 value for tier=canary\n"))
        try await eventually("one has it") { try last("web-2").contains("better") }
        #expect(try last("web-1").contains("good"))
        let narrower = try harness.kvctl(
            "rollout", "widen", "config", "--to", "tier=canary,region=eu")
        #expect(narrower.code == 1 && narrower.errors.contains("must include the current one"))
        let second = try harness.kvctl(
            "rollout", "start", "config/a", "--from", harness.path("new"), "--to", "10%")
        #expect(second.code == 1 && second.errors.contains("kvctl rollout promote"))
        // A promotion must not overwrite a stable value that changed after staging.
        _ = try harness.kvctl("put", "config/a", "urgent")
        let late = try harness.kvctl("rollout", "promote", "config")
        #expect(late.code == 1 && late.errors.contains("config/a changed since"), "\(late.errors)")
        _ = try harness.kvctl("rollout", "abort", "config")
        _ = try harness.kvctl(
            "rollout", "start", "config", "--from", harness.path("new"), "--to", "tier=canary")
        #expect(try harness.kvctl("rollout", "promote", "config", "--wait").code == 0)
        try await eventually("both have it") { try last("web-1").contains("better") }

        _ = try harness.script("printf bad > $DIR/new/a")
        _ = try harness.kvctl(
            "rollout", "start", "config", "--from", harness.path("new"), "--to", "tier=canary")
        try await eventually("it is stopped") {
            try harness.kvctl("rollout", "status", "config").output.contains("STOPPED")
        }
        #expect(
            try harness.kvctl("rollout", "status").output.contains(
                "failed on web-2: bad is no value"))
        try await eventually("the old value is back") { try last("web-2").contains("better") }
        let refused = try harness.kvctl("rollout", "promote", "config")
        #expect(refused.code == 1 && refused.errors.contains("kvctl rollout widen config/"))
        #expect(try harness.kvctl("rollout", "abort", "config").code == 0)
        #expect(try harness.kvctl("get", "config/a", "--raw").output == "better")
    }

    @Test("a promotion is rejected if it would undo a change or break a rule")
    func promotion() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script("mkdir $DIR/new; printf 2 > $DIR/new/a; printf 2 > $DIR/new/b")
        func start(_ prefix: String) throws {
            for key in ["a", "b"] { _ = try harness.kvctl("put", "\(prefix)/\(key)", "1") }
            let started = try harness.kvctl(
                "rollout", "start", prefix, "--from", harness.path("new"), "--to", "region=eu")
            #expect(started.code == 0, "\(started.errors)")
        }
        func refusal(of prefix: String) throws -> String {
            let response = try harness.kvctl("rollout", "promote", prefix)
            #expect(response.code == 1, "\(response.output)")
            return response.errors
        }
        try start("gone")
        _ = try harness.kvctl("del", "gone/a", "-m", "must never come back")
        #expect(try refusal(of: "gone").contains("gone/a changed since"))
        #expect(try harness.kvctl("get", "gone/a").code == 1)

        try start("ruled")
        _ = try harness.kvctl("rules", "set", "ruled/b", "one-of", "1")
        #expect(try refusal(of: "ruled").contains("nothing was written"))
        #expect(try harness.kvctl("get", "ruled/a", "--raw").output == "1")

        // The key named like the directory is outside the rollout's prefix.
        _ = try harness.script("printf x > $DIR/new/%value")
        let own = try harness.kvctl(
            "rollout", "start", "own", "--from", harness.path("new"), "--to", "10%")
        #expect(own.code == 1 && own.errors.contains("covers only the keys under"), "\(own.errors)")
        #expect(
            try harness.kvctl("get", "martlet/rollouts/", "--prefix").output.contains("own")
                == false
        )
    }

    @Test("a failure report stops only the rollout that delivered the value")
    func blame() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script(
            "mkdir $DIR/good $DIR/bad; printf 2 > $DIR/good/x; printf BAD > $DIR/bad/x")
        for key in ["m/a/x", "m/b/x", "m/c"] { _ = try harness.kvctl("put", key, "1") }
        let watcher = try harness.start([
            "watch", "m/", "--prefix", "--as", "web-1", "--json", harness.path("m.json"), "--",
            "sh",
            "-c", "! grep -q BAD \"$DIR/m.json\"",
        ])
        defer { watcher.send(SIGTERM) }
        func start(_ folder: String, _ values: String) throws {
            _ = try harness.kvctl(
                "rollout", "start", folder, "--from", harness.path(values), "--to", "100%")
        }
        func status(_ folder: String) throws -> String {
            try harness.kvctl("rollout", "status", folder).output
        }
        try await eventually("it runs") { try status("m").contains("web-1") }
        try start("m/b", "good")
        try await eventually("it has the good value") {
            try status("m/b").contains("staged values")
        }
        // A bad stable value is not attributed to the rollout.
        _ = try harness.kvctl("put", "m/c", "BAD")
        try await eventually("the subscriber reports the failure") {
            try status("m").contains("failed with exit code")
        }
        #expect(try !status("m/b").contains("STOPPED"))
        _ = try harness.kvctl("put", "m/c", "1")
        try await eventually("it runs again") { try !status("m").contains("failed with exit code") }
        try start("m/a", "bad")
        try await eventually("the bad one is stopped") { try status("m/a").contains("STOPPED") }
        #expect(try !status("m/b").contains("STOPPED"))
        _ = try harness.kvctl("rollout", "promote", "m/b", "--no-require-applied")
        #expect(try harness.kvctl("get", "m/b/x", "--raw").output == "2")
    }

    @Test(
        "a subscriber that cannot start its command reports a failure, and an invalid rollout can be aborted"
    )
    func troubles() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script(
            """
            mkdir $DIR/new; printf 2 > $DIR/new/a
            printf '#!/bin/sh\n' > $DIR/reload.sh; chmod +x $DIR/reload.sh
            """)
        _ = try harness.kvctl("put", "config/a", "1")
        let watcher = try harness.start([
            "watch", "config/", "--prefix", "--as", "web-1", "--", harness.path("reload.sh"),
        ])
        defer { watcher.send(SIGTERM) }
        try await eventually("it runs") {
            try harness.kvctl("rollout", "status").output.contains("web-1")
        }
        _ = try harness.script("chmod -x $DIR/reload.sh")
        _ = try harness.kvctl(
            "rollout", "start", "config", "--from", harness.path("new"), "--to", "100%")
        try await eventually("it is stopped") {
            try harness.kvctl("rollout", "status", "config").output.contains("STOPPED")
        }
        #expect(
            try harness.kvctl("rollout", "promote", "config").errors.contains(
                "web-1 failed to apply"))

        _ = try harness.kvctl("put", "martlet/rollouts/to/other/", "no rollout")
        #expect(try harness.kvctl("rollout", "promote", "other").code == 1)
        #expect(try harness.kvctl("rollout", "abort", "other").code == 0)
    }
}
