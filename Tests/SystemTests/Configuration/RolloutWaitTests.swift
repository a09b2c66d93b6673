import Foundation
import MartletProcessSupport
import Testing

@Suite("Rollouts in a pipeline", .serialized)
struct RolloutWaitTests {
    private let harness: KvctlHarness

    init() async throws {
        harness = try await KvctlHarness()
        _ = try harness.kvctl("txn", input: "\nput app/port 1\nput app/other 1\n\n\n")
    }

    /// A subscriber that takes any port but 1 only once the file `verdict` has its exit code.
    private func subscribe(_ identity: String, _ keys: String...) async throws -> BackgroundCommand
    {
        let name: String = String(identity.prefix { $0 != "," })
        let watch: BackgroundCommand = try harness.start(
            ["watch"] + keys + [
                "--as", identity, "--env", harness.path(name), "--", "sh", "-c",
                """
                grep -qv =1 "$DIR/\(name)" || exit 0
                until [ -s "$DIR/verdict" ]; do [ -d "$DIR" ] || exit; sleep 0.05; done
                exit "$(cat "$DIR/verdict")"
                """,
            ])
        try await eventually("\(name) runs") {
            try harness.kvctl("rollout", "status").output.contains(name)
        }
        return watch
    }

    private func start(to target: String = "100%") throws {
        let started = try harness.kvctl("rollout", "start", "app/port", "2", "--to", target)
        #expect(started.output == "~ app/port\nstaged 1 value for \(target)\n", "\(started.errors)")
    }

    /// Starts `rollout COMMAND --wait`, and returns when it has read the rollout.
    private func wait(_ command: String, _ flags: String...) async throws -> BackgroundCommand {
        let waiter = try harness.start(["rollout", command, "app/port", "--wait"] + flags)
        try await eventually("it waits") {
            waiter.errors.contains("staged values")
        }
        return waiter
    }

    private func port() throws -> String { try harness.kvctl("get", "app/port", "--raw").output }

    @Test("waits end when the selected readers of the staged key have applied it")
    func applied() async throws {
        let watches: [BackgroundCommand] = [
            try await subscribe("web-1,tier=canary", "app/", "--prefix"),
            try await subscribe("web-2", "app/", "--prefix"),
            // This key is a prefix of the staged one.
            try await subscribe("web-3,tier=canary", "app/p", "--allow-empty"),
        ]
        defer { for watch in watches { watch.send(SIGTERM) } }
        try start(to: "tier=canary")
        #expect(
            try harness.kvctl("rollout", "list").output
                == "app/port  tier=canary  running  1 value  0 of 1 applied\n")
        let refused = try harness.kvctl("rollout", "promote", "app/port", "--require-applied")
        #expect(refused.code == 1 && refused.errors.contains("pending: web-1"))
        for command in ["status", "promote"] {
            let late = try harness.kvctl("rollout", command, "app/port", "--wait", "--timeout=1s")
            #expect(late.code == 4 && late.errors.contains("timed out after 1s"), "\(late.errors)")
        }
        #expect(try port() == "1")
        let waiter: BackgroundCommand = try await wait("status", "-w", "json")
        _ = try harness.script("echo 0 >$DIR/verdict")
        #expect(try await waiter.exitCode() == 0)
        #expect(waiter.output.contains(#""outcome":"applied""#))
        let promoted = try harness.kvctl("rollout", "promote", "app/port", "--require-applied")
        #expect(promoted.code == 0 && promoted.errors.isEmpty, "\(promoted.errors)")
        #expect(try port() == "2")
    }

    @Test("a failure ends the waits, and nothing is promoted")
    func failed() async throws {
        let watch: BackgroundCommand = try await subscribe("web-1", "app/", "--prefix")
        defer { watch.send(SIGTERM) }
        try start()
        let waiters: [BackgroundCommand] = [try await wait("status"), try await wait("promote")]
        _ = try harness.script("echo 7 >$DIR/verdict")
        for waiter in waiters {
            #expect(try await waiter.exitCode() == 1)
            #expect(waiter.errors.contains("web-1 failed to apply"), "\(waiter.errors)")
        }
        #expect(try port() == "1")
        #expect(try harness.kvctl("rollout", "list").output.contains("stopped"))
    }

    @Test(
        "without subscribers, a wait lasts until the rollout ends",
        arguments: [("abort", 1, "aborted"), ("promote", 0, "promoted")])
    func ended(command: String, code: Int32, outcome: String) async throws {
        try start()
        let waiter: BackgroundCommand = try await wait("status", "-w", "json")
        let refused = try harness.kvctl("rollout", "promote", "app/port")
        #expect(refused.code == 1 && refused.errors.contains("no running subscriber"))
        let flag = command == "promote" ? " --no-require-applied" : ""
        _ = try harness.script("$KVCTL rollout \(command) app/port\(flag)")
        #expect(try await waiter.exitCode() == code)
        #expect(waiter.output.contains(#""outcome":"\#(outcome)""#))
    }

    @Test("a write of a staged key says that the rollout overrides it")
    func overridden() async throws {
        try start()
        _ = try harness.script("mkdir $DIR/in; printf 5 >$DIR/in/port")
        for command in [
            "put app/port 3", "undo app", "import $DIR/in --prefix app", "rollback app --to 2",
            "txn <<<$'\\nput app/port 4\\n\\n'", "edit app/port", "del app/ --prefix",
        ] {
            let errors = try harness.script("VISUAL='echo 6 >' $KVCTL \(command) 2>&1 >/dev/null")
            #expect(errors.contains("a rollout overrides app/port"), "\(command): \(errors)")
        }
        #expect(try harness.kvctl("put", "app/port2", "3").errors.isEmpty)
    }

    @Test("a rollout of one key needs one new and valid value")
    func oneKey() async throws {
        _ = try harness.kvctl("rules", "set", "app/port", "integer")
        for (arguments, message) in [
            ("app/port", "exactly one of"), ("app/port 2 --from .", "exactly one of"),
            ("app/ 2", "needs a key"), ("app/port 1", "already has this value"),
            ("app/port many", "failed validation"),
        ] {
            let errors = try harness.script("! $KVCTL rollout start \(arguments) --to 1% 2>&1")
            #expect(errors.contains(message), "\(errors)")
        }
        #expect(try await harness.client.count(prefix: "martlet/rollouts/") == 0)
        _ = try harness.script(
            "printf 7 >$DIR/value; $KVCTL rollout start app/port --file $DIR/value --to 100%")
        #expect(try harness.kvctl("get", "app/port", "--raw", "--as", "web-1").output == "7")
        #expect(try port() == "1")
    }
}
