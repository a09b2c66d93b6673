import Foundation
import MartletProcessSupport
import Testing

@Suite("Configuration files with kvctl", .serialized)
struct ConfigurationFileTests {
    @Test("watch --expand keeps the last valid settings while a document is invalid")
    func expansion() async throws {
        let harness = try await KvctlHarness()
        func put(_ text: String) throws { _ = try harness.kvctl("put", "shop/app.yaml", text) }
        func read(_ name: String) -> String? {
            try? String(contentsOfFile: harness.path(name), encoding: .utf8)
        }
        let watch = ["watch", "shop/", "--prefix", "--expand", "--env", harness.path("env")]
        try put("http:\n\tport: 80")
        let failing = try harness.start(watch)
        #expect(try await failing.exitCode() == 1)
        #expect(failing.errors.contains("shop/app.yaml, line 2: ") && read("env") == nil)

        try put("http: {port: 80}")
        let running = try harness.start(watch + ["--", "sh", "-c", "cat $DIR/env >> $DIR/runs"])
        defer { running.send(SIGTERM) }
        try await eventually("the first run") { read("runs") == "HTTP_PORT=80\n" }
        try put("http: {port: 81")
        try await eventually("the error") { running.errors.contains("keeping the previous") }
        #expect(read("env") == "HTTP_PORT=80\n")
        try put("http: {port: 82}")
        try await eventually("the second run") { read("runs") == "HTTP_PORT=80\nHTTP_PORT=82\n" }
    }

    @Test("a rule can target one key or one directory, and a prefix warns of its neighbors")
    func ruleScopes() async throws {
        let harness = try await KvctlHarness()
        func accepts(_ key: String) throws -> Bool { try harness.kvctl("put", key, "x").code == 0 }
        #expect(try accepts("c/portal_url"))
        let loose = try harness.kvctl("rules", "set", "c/port", "integer")
        #expect(loose.errors.contains("also matches c/portal_url"), "\(loose.errors)")
        #expect(try !accepts("c/portal_url"))

        let exact = try harness.kvctl("rules", "set", "c/port", "--exact", "integer")
        #expect(
            exact.code == 0 && exact.errors.contains("this replaces the rule"), "\(exact.errors)")
        #expect(try accepts("c/portal_url") && accepts("c/port/a") && !accepts("c/port"))

        #expect(try harness.kvctl("rules", "set", "c", "--dir", "env").code == 0)
        #expect(try accepts("c") && accepts("cx"))
        let rejected = try harness.kvctl("put", "c/portal_url", "A=1\nB")
        #expect(rejected.errors.contains("line 2: expected NAME=value"), "\(rejected.errors)")
    }

    @Test("a schema fits the size limit without its indentation")
    func indentedSchema() async throws {
        let harness = try await KvctlHarness()
        let schema = "{\n" + String(repeating: " ", count: 300_000) + #""const": "  a"}"#
        try schema.write(toFile: harness.path("s.json"), atomically: false, encoding: .utf8)
        #expect(
            try harness.kvctl("rules", "set", "k", "schema", "--file", harness.path("s.json")).code
                == 0)
        #expect(try harness.kvctl("put", "k", #""  a""#).code == 0)
        #expect(try harness.kvctl("put", "k", #""a""#).code == 1)
    }

    @Test("import skips version-control metadata by default")
    func versionControl() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script(
            "cd $DIR; mkdir -p in/.git in/sub; touch in/{.git/HEAD,sub/.git,.gitignore}")
        let skipping = try harness.kvctl("import", harness.path("in"), "--prefix", "a/")
        #expect(skipping.output == "+ a/.gitignore\n")
        #expect(skipping.errors.contains("metadata: .git and 1 more; --include-vcs"))
        let all = try harness.kvctl("import", harness.path("in"), "--prefix", "a/", "--include-vcs")
        #expect(all.output == "+ a/.git/HEAD\n+ a/sub/.git\n")
    }

    @Test("a canary's command reads the canary's values, and promote keeps the reason")
    func subscriberReads() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script(
            """
            $KVCTL put c/a old; $KVCTL put c/z stable
            mkdir $DIR/new; printf new > $DIR/new/a; printf added > $DIR/new/b
            """)
        let watcher = try harness.start([
            "watch", "c/", "--prefix", "--as", "web-1,tier=canary", "--", "sh", "-c",
            #""$0" get c/a --as "$MARTLET_INSTANCE" --print-value-only"#,
            ProcessCluster.program("kvctl").path,
        ])
        defer { watcher.send(SIGTERM) }
        try await eventually("the report") {
            try harness.kvctl("rollout", "status").output.contains("web-1")
        }
        let start = ["rollout", "start", "c", "--from", harness.path("new"), "--to"]
        let unmatched = try harness.start(start + ["tier=canary,region=eu", "-m", "try it"])
        #expect(try await unmatched.exitCode() == 0)
        #expect(unmatched.errors.contains("matches no subscriber"))
        let widened = try harness.kvctl("rollout", "widen", "c", "--to", "tier=canary")
        #expect(widened.code == 0 && widened.errors.isEmpty, "\(widened.errors)")
        try await eventually("the new value") { watcher.output == "old\nnew\n" }

        let seen = try harness.script(
            """
            $KVCTL get c/ --prefix --as w,tier=canary --print-value-only
            $KVCTL get c/ --prefix --as w,tier=canary --print-value-only --limit 2
            $KVCTL get c/ --prefix --as w --print-value-only
            $KVCTL export c $DIR/out --as w,tier=canary; cat $DIR/out/*
            """)
        #expect(
            seen == "new\nadded\nstable\n" + "new\nadded\n" + "old\nstable\n" + "newaddedstable")

        #expect(try harness.kvctl("rollout", "promote", "c", "--no-require-applied").code == 0)
        #expect(try harness.kvctl("history", "c/a").output.contains("try it"))
    }
}
