import Foundation
import MartletProcessSupport
import Testing

@Suite("kvctl undo and history purge", .serialized)
struct UndoTests {
    /// Starts a cluster and waits for the cluster version that a purge needs.
    private func start(size: Int = 1) async throws -> KvctlHarness {
        let harness = try await KvctlHarness(size: size)
        try await eventually("cluster version 6") {
            try harness.kvctl("history", "purge", "nothing", "--allow-empty").code == 0
        }
        return harness
    }

    private func value(_ key: String, _ harness: KvctlHarness) throws -> String? {
        let result = try harness.kvctl("get", key, "--raw")
        return result.code == 0 ? result.output : nil
    }

    @Test("undo reverts the keys of the latest manual change, and no others")
    func onlyItsKeys() async throws {
        let harness = try await start()
        #expect(try harness.kvctl("undo").errors.contains("no manual change"))
        _ = try harness.kvctl("history", "keep", "app/")
        _ = try harness.kvctl("txn", input: "\nput app/a 1\nput app/b 1\n\n\n")
        _ = try harness.kvctl("txn", input: "\nput app/a 2\ndel app/b\nput app/c 2\n\n\n")
        _ = try harness.kvctl("put", "app/a", "2")
        _ = try harness.kvctl("put", "other", "manual")
        let revision = try await harness.client.put("app/program", "retained")
        _ = try harness.kvctl("compaction", "\(revision)")

        let shown = try harness.kvctl("undo", "app", "--dry-run", "--diff")
        #expect(shown.output == "~ app/a\n    - 2\n    + 1\n+ app/b\n    + 1\n- app/c\n    - 2\n")
        #expect(try value("app/a", harness) == "2")
        let undone = try harness.kvctl("undo", "app")
        #expect(undone.output.hasSuffix(": 1 key created, 1 key changed, 1 key deleted\n"))
        let keys = ["app/a", "app/b", "app/c", "app/program", "other"]
        #expect(try keys.map { try value($0, harness) } == ["1", "1", nil, "retained", "manual"])
        #expect(try harness.kvctl("blame", "app/a").output.contains("undo revision 4"))

        _ = try await harness.client.put("app/b", "program")
        let refused = try harness.kvctl("undo", "--revision", "\(revision + 1)")
        #expect(refused.code == 1 && refused.errors.contains("app/b has changed since"))
        #expect(try value("app/a", harness) == "1")
    }

    @Test("a purge reaches every member, needs root and is audited")
    func purge() async throws {
        let harness = try await start(size: 3)
        _ = try harness.script(
            """
            $KVCTL put db hunter2; $KVCTL put db harmless
            $KVCTL user add root:pw; $KVCTL user grant-role root root; $KVCTL user add alice:pw
            $KVCTL role add all; $KVCTL role grant-permission all readwrite --all
            $KVCTL user grant-role alice all; $KVCTL auth enable
            """)
        let denied = try harness.kvctl("--user=alice:pw", "history", "purge", "db")
        #expect(denied.code == 1 && denied.errors.contains("permission denied"))
        let purged = try harness.kvctl("--user=root:pw", "history", "purge", "db", "-m", "leak")
        #expect(purged.output == "purged 1 retained value of db\n")
        #expect(purged.errors.contains("the current value") && purged.errors.contains("backups"))
        #expect(purged.code == 0)
        for member in 0..<3 {
            let history = try harness.cluster.control("--user=root:pw", "history", "db", on: member)
            #expect(history.output.contains("harmless") && !history.output.contains("hunter2"))
        }
        try await eventually("three audit records") {
            try harness.script(
                """
                find "$DIR" -name audit.jsonl | xargs -r cat |
                    grep -c '"user":"root".*"reason":"leak","change":"history purge","key":"db"' || true
                """) == "3\n"
        }
    }

    @Test("a key named purge keeps its history, and a wrong leading slash gets a hint")
    func namesAndHints() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.kvctl("txn", input: "\nput purge one\nput purge/a two\nput /shop/a 1\n\n\n")
        #expect(try harness.kvctl("history", "purge").code == 2)
        #expect(try harness.kvctl("history", "show", "purge").output.hasSuffix("+ one\n"))
        #expect(
            try harness.kvctl("history", "show", "--prefix", "purge").output.contains("+ two\n"))
        for command in [
            "get shop/ --prefix", "del shop/ --prefix", "ls shop", "tree shop", "blame shop/",
            "history shop/ --prefix", "diff shop/ --from 1", "rollback shop/ --to 1", "undo shop/",
            "export shop/ $DIR/out",
        ] {
            let output = try harness.script("$KVCTL \(command) 2>&1 >/dev/null || true")
            #expect(output.contains("did you mean /shop/ (1 key)?"), "\(command)")
        }
        let watch = try harness.start(["watch", "shop/", "--prefix"])
        try await eventually("the watch's hint") {
            watch.errors.contains("did you mean /shop/")
        }
        #expect(try harness.kvctl("ls", "/purge").errors.contains("did you mean purge/"))
        #expect(try harness.kvctl("get", "none/", "--prefix").errors.isEmpty)
    }
}
