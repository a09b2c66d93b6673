import Foundation
import MartletProcessSupport
import Testing

/// `kvctl run`, with shell scripts that know nothing about the store as its programs.
@Suite("Programs under kvctl run", .serialized)
struct RunCommandTests {
    private let harness: KvctlHarness

    init() async throws { harness = try await KvctlHarness() }

    private func lines(_ name: String) -> [String] {
        ((try? String(contentsOfFile: harness.path(name), encoding: .utf8)) ?? "")
            .split(separator: "\n").map { String($0) }
    }

    /// Starts a program that runs `script`, and then waits for a signal.
    private func run(_ flags: String..., script: String) throws -> BackgroundCommand {
        try harness.start(
            ["run"] + flags + [
                "--", "bash", "-c", "cd \"$DIR\"; \(script); while :; do sleep 0.05; done",
            ])
    }

    private func expect(_ name: String, _ expected: [String], _ runner: BackgroundCommand)
        async throws
    {
        try await eventually("\(lines(name)) \(runner.errors)") {
            lines(name) == expected
        }
    }

    @Test("a program sees only whole and active configurations, from its import to an outage")
    func lifecycle() async throws {
        /// Imports 100 keys and a base file that all carry this release number.
        func release(_ number: Int, to directory: String = "app") throws {
            _ = try harness.script(
                """
                mkdir -p "$DIR/\(directory)" && cd "$DIR/\(directory)"
                for i in $(seq 100); do printf \(number) > k$i; done
                printf 'k0: \(number)\\nport: 80\\ndb: local' > application.yml
                echo 'db: production' > application-prod.yml
                echo 'db: development' > application-dev.yml
                """)
        }
        func succeed(_ script: String) throws { _ = try harness.script("cd \"$DIR\"; \(script)") }
        func instance(_ name: String) throws -> BackgroundCommand {
            try run(
                "app", "--expand", "--config-profile", "prod", "--as", "\(name),name=\(name)",
                "--min-uptime", "3s",
                "--cache", harness.path("\(name).cache"), "--put", "services/\(name)=up",
                "--ttl", "8", "--command-timeout", "4s",
                // Release 3 crashes.
                script: """
                    echo $DB $(env | sed -n 's/^K[0-9]*=//p' | sort | uniq -c) >> \(name)
                    [ $K0 != 3 ] || exit 9
                    """)
        }
        func seen(_ releases: Int...) -> [String] { releases.map { "production 101 \($0)" } }
        func cached(_ name: String, _ release: Int) async throws {
            try await eventually("\(name) has saved release \(release)") {
                lines("\(name).cache").contains("\"app/k1\" \"\(release)\"")
            }
        }

        try release(1)
        try succeed("$KVCTL import app --prefix app/")
        let (canary, other) = (try instance("canary"), try instance("other"))
        try await expect("canary", seen(1), canary)
        try await expect("other", seen(1), other)
        try release(2)
        try succeed("$KVCTL import app --prefix app/ --atomic")
        for name in ["canary", "other"] { try await cached(name, 2) }

        // A rule rejects one value, kvctl another, and a third changes an inactive profile.
        try succeed("$KVCTL rules set app/k1 --exact integer")
        #expect(try harness.kvctl("put", "app/k1", "many").code == 1)
        try succeed("$KVCTL put app/application-prod.yml 'db: [oops'")
        try await eventually("\(other.errors)") {
            other.errors.contains("application-prod.yml, line")
        }
        try succeed("$KVCTL undo app --yes; $KVCTL put app/application-dev.yml 'db: new'")

        try release(3, to: "next")
        try succeed("$KVCTL rollout start app --from next --to name=canary")
        try await expect("canary", seen(1, 2, 3, 2), canary)
        #expect(try harness.kvctl("rollout", "status", "app", "--wait").code == 1)
        #expect(try harness.kvctl("rollout", "status", "app").output.contains("exit code 9"))
        try succeed("$KVCTL rollout abort app")

        try release(4, to: "next")
        try succeed(
            """
            $KVCTL rollout start app --from next --to name=canary
            $KVCTL rollout status app --wait
            """)
        #expect(lines("other") == seen(1, 2))
        try succeed("$KVCTL rollout promote app --no-require-applied")
        for name in ["canary", "other"] { try await cached(name, 4) }

        harness.cluster.kill9(0)
        other.send(SIGTERM)
        #expect(try await other.exitCode() == 128 + SIGTERM)
        let restarted = try instance("other")
        try await expect("other", seen(1, 2, 4, 4), restarted)
        try harness.cluster.start(0)
        try await harness.cluster.waitUntilServing()
        try release(5)
        try succeed("$KVCTL import app --prefix app/")
        try await expect("other", seen(1, 2, 4, 4, 5), restarted)
        try await expect("canary", seen(1, 2, 3, 2, 4, 5), canary)
        try await eventually("both are registered") {
            try harness.kvctl("get", "--prefix", "services/", "--print-value-only").output
                == "up\nup\n"
        }
    }

    @Test("a later prefix wins, and a transaction across prefixes arrives whole")
    func prefixes() async throws {
        _ = try harness.script("$KVCTL put a/x 0; $KVCTL put a/y hidden; $KVCTL put b/y 0")
        let runner = try run("a", "b/", script: "echo $X $Y >> seen")
        try await expect("seen", ["0 0"], runner)
        _ = try harness.script(
            """
            $KVCTL put a/y 'still hidden'
            for i in $(seq 20); do printf '\\nput a/x %s\\nput b/y %s\\n\\n\\n' $i $i | $KVCTL txn; done
            """)
        try await eventually("\(lines("seen"))") { lines("seen").last == "20 20" }
        let seen = lines("seen")
        #expect(seen.allSatisfy { Set($0.split(separator: " ")).count == 1 }, "\(seen)")
        #expect(Set(seen).count == seen.count, "an unchanged result must restart nothing")
    }

    @Test("--once returns the exit code, and a slip or an outage keeps the program from starting")
    func once() async throws {
        _ = try await harness.client.put("/app/code", "7\n")
        let program = ["--", "sh", "-c", "echo started; exit ${CODE:-0}"]
        func once(_ flags: String...) async throws -> BackgroundCommand {
            let runner = try harness.start(
                ["run", "--once", "--command-timeout", "4s"] + flags + program)
            _ = try await runner.exitCode()
            return runner
        }
        #expect(try await once("/app", "--cache", harness.path("cache")).exitCode() == 7)
        _ = try harness.kvctl(
            "run", "/app", "--once", "--cache", harness.path("cache"), "--", "true")
        let slip = try await once("app/")
        #expect(slip.output == "" && slip.errors.contains("did you mean /app/"), "\(slip.errors)")
        let typo = try await once("/app", "/typo")
        #expect(typo.output == "" && typo.errors.contains("--optional /typo/"), "\(typo.errors)")
        #expect(try await once("/app", "/typo", "--optional", "/typo/").exitCode() == 7)
        #expect(try await once("/app", "--optional", "/typo").exitCode() == 2)
        try "mine".write(toFile: harness.path("notes"), atomically: true, encoding: .utf8)
        #expect(try await once("/app", "--cache", harness.path("notes")).exitCode() == 2)
        #expect(try await once("none/", "--allow-empty").exitCode() == 0)

        harness.cluster.kill9(0)
        #expect(try await once("/app", "--cache", harness.path("cache")).exitCode() == 7)
        // The cache of other prefixes would be an incomplete configuration.
        let other = try await once("/app", "/more", "--cache", harness.path("cache"))
        #expect(try await other.exitCode() == 1 && other.output == "")
    }

    @Test("--signal reloads the same process, and an emptied prefix changes nothing")
    func signal() async throws {
        _ = try await harness.client.put("app/limit", "1")
        let runner = try run(
            "app/", "--dir", harness.path("live"), "--signal", "SIGUSR1",
            script: "trap 'echo reload $(cat live/limit) >> seen' USR1; echo start >> seen")
        try await expect("seen", ["start"], runner)
        _ = try await harness.client.put("app/limit", "2")
        try await expect("seen", ["start", "reload 2"], runner)
        _ = try harness.kvctl("del", "--prefix", "app/")
        try await eventually("\(runner.errors)") { runner.errors.contains("--allow-empty") }
        #expect(lines("live/limit") == ["2"])
        _ = try await harness.client.put("app/limit", "3")
        try await expect("seen", ["start", "reload 2", "reload 3"], runner)
    }

    @Test("a program without a handler for the reload signal is started again")
    func noHandler() async throws {
        _ = try await harness.client.put("app/x", "1")
        let runner = try run(
            "app/", "--dir", harness.path("live"), "--signal", "USR2",
            script: "echo $(cat live/x) $X >> seen")
        try await expect("seen", ["1"], runner)
        _ = try await harness.client.put("app/x", "2")
        try await expect("seen", ["1", "2"], runner)
    }

    @Test("a forwarded HUP does not end the restarts, and ignoring TERM does not prevent one")
    func ignoredSignal() async throws {
        _ = try await harness.client.put("app/x", "1")
        let runner = try run(
            "app/", "--grace", "200ms",
            script: """
                trap '' TERM; trap 'echo HUP >> seen' HUP
                sleep 600 & echo $! >> workers; echo $X >> seen
                """)
        try await expect("seen", ["1"], runner)
        runner.send(SIGHUP)
        try await expect("seen", ["1", "HUP"], runner)
        _ = try await harness.client.put("app/x", "2")
        try await expect("seen", ["1", "HUP", "2"], runner)
        let workers = lines("workers").compactMap { Int32($0) }
        #expect(workers.map { kill($0, 0) == 0 } == [false, true])
        runner.send(SIGKILL)
        try await eventually("the guard kills the rest") { kill(workers[1], 0) != 0 }
    }

    @Test(
        "a program that exits too soon falls back to its first, cached or stable values",
        arguments: ["first", "cached", "stable"])
    func fallback(source: String) async throws {
        _ = try await harness.client.put("app/x", "good")
        let cache = harness.path("cache")
        if source == "cached" {
            _ = try harness.script(
                "$KVCTL run app/ --once --cache \(cache) -- true; $KVCTL put app/x bad")
        } else if source == "stable" {
            _ = try harness.script("$KVCTL rollout start app/x bad --to 100% --continue-on-failure")
        }
        let runner = try run(
            "app/", "--as", "n", "--min-uptime", "1h", "--cache", cache,
            script: "echo $X >> seen; [ $X = good ] || exit \(source == "first" ? 0 : 3)")
        guard source == "first" else { return try await expect("seen", ["bad", "good"], runner) }
        try await expect("seen", ["good"], runner)
        _ = try await harness.client.put("app/x", "bad")
        try await expect("seen", ["good", "bad", "good"], runner)
    }

    @Test("with --min-uptime 0, a program that fails after a change ends kvctl")
    func failure() async throws {
        _ = try await harness.client.put("app/x", "1")
        let runner = try run(
            "app/", "--min-uptime", "0", script: "echo $X >> seen; [ $X = 1 ] || exit 6")
        try await expect("seen", ["1"], runner)
        _ = try await harness.client.put("app/x", "2")
        #expect(try await runner.exitCode() == 6)
    }
}
