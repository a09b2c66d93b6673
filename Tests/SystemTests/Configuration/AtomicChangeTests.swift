import Foundation
import MartletProcessSupport
import Testing

@Suite("Atomic import, undo, rollback and promote", .serialized)
struct AtomicChangeTests {
    /// A server's flags, and the number and size of the values in a change.
    struct Case: Sendable {
        var limits: [String] = []
        let keyCount: Int
        var valueBytes: Int = 1
    }

    /// A cluster whose keys under `app/` consist of "a", and a directory `b` that changes them all.
    private func start(_ change: Case) async throws -> KvctlHarness {
        let harness = try await KvctlHarness(serverArguments: change.limits)
        for name in ["a", "b"] {
            try FileManager.default.createDirectory(
                atPath: harness.path(name), withIntermediateDirectories: true)
            for number in 0..<change.keyCount {
                try Data(String(repeating: name, count: change.valueBytes).utf8)
                    .write(to: URL(fileURLWithPath: harness.path("\(name)/\(number)")))
            }
        }
        _ = try harness.script("$KVCTL import $DIR/a --prefix app --no-atomic")
        return harness
    }

    /// Runs each of the four commands so that it changes every key, and checks the new values.
    private func eachCommand(
        _ harness: KvctlHarness, _ body: (_ arguments: String) async throws -> Void
    ) async throws {
        let start: Int64 = try await revision(harness)
        func run(_ arguments: String, leaving letter: Character) async throws {
            try await body(arguments)
            let letters: String = try harness.script(
                "$KVCTL get app/ --prefix --print-value-only | cut -c1 | sort -u")
            #expect(letters == "\(letter)\n", "\(arguments)")
        }
        try await run("import $DIR/b --prefix app", leaving: "b")
        try await run("rollback app --to \(start)", leaving: "a")
        try await run("undo app", leaving: "b")
        _ = try harness.script("$KVCTL rollout start app --from $DIR/a --to 10%")
        try await run("rollout promote app --no-require-applied", leaving: "a")
        #expect(try await harness.client.count(prefix: "martlet/rollouts/") == 0)
    }

    private func revision(_ harness: KvctlHarness) async throws -> Int64 {
        try await harness.client.status().header.revision
    }

    /// The messages of a command, followed by its exit code.
    private func messages(_ arguments: String, _ harness: KvctlHarness) throws -> String {
        try harness.script("$KVCTL \(arguments) 2>&1 >/dev/null && echo exit 0 || echo exit $?")
    }

    /// `WriteRuleTests` has the limit on operations. Only a server has one on bytes.
    @Test(
        "a change of too many bytes needs --no-atomic",
        arguments: [
            Case(keyCount: 4, valueBytes: 400_000),
            // This is so far above the limit that gRPC rejects it.
            Case(keyCount: 7, valueBytes: 400_000),
        ])
    func tooLarge(change: Case) async throws {
        let harness = try await start(change)
        try await eachCommand(harness) { arguments in
            let before: Int64 = try await revision(harness)
            for flags in ["", "--dry-run"] {
                let text = try messages("\(arguments) \(flags)", harness)
                #expect(
                    text.hasSuffix("exit 1\n") && text.contains("--max-request-bytes"), "\(text)")
            }
            #expect(try await revision(harness) == before, "\(arguments)")
            let text = try messages(arguments + " --no-atomic", harness)
            #expect(text.hasSuffix("exit 0\n"), "\(text)")
        }
    }

    @Test("by default, a change of 2,000 keys is one revision")
    func fits() async throws {
        let harness = try await start(Case(keyCount: 2_000))
        try await eachCommand(harness) { arguments in
            let before: Int64 = try await revision(harness)
            let text = try messages(arguments, harness)
            #expect(text.hasSuffix("exit 0\n"), "\(text)")
            #expect(try await revision(harness) == before + 1, "\(arguments)")
        }
    }

    @Test("an import at exactly the operation limit is atomic, also as a confirmed commit")
    func atTheLimit() async throws {
        let harness = try await start(Case(limits: ["--max-txn-ops", "128"], keyCount: 128))
        let before: Int64 = try await revision(harness)
        for flags in ["--dry-run", "--confirm-within 1h"] {
            let text = try messages("import $DIR/b --prefix app --atomic \(flags)", harness)
            #expect(text.hasSuffix("exit 0\n"), "\(text)")
        }
        #expect(try await revision(harness) == before + 1)
    }
}
