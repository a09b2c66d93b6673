import Foundation
import MartletProcessSupport
import Testing

@Suite("kvctl's hints for a leading slash and a forgotten --prefix", .serialized)
struct KvctlHintTests {
    private let harness: KvctlHarness

    init() async throws {
        let harness: KvctlHarness = try await KvctlHarness()
        self.harness = harness
        try await eventually("cluster version 6") {
            try harness.kvctl("history", "purge", "nothing", "--allow-empty").code == 0
        }
        _ = try harness.script(
            """
            mkdir $DIR/in; printf 2 >$DIR/in/a
            $KVCTL put /shop/a 1; $KVCTL put /gone/a 1; $KVCTL del /gone/a
            """)
    }

    private func check(_ command: String, says hint: String, exits code: Int) throws {
        let text: String = try harness.script(
            "VISUAL=true $KVCTL \(command) 2>&1 >/dev/null && echo exit 0 || echo exit $?")
        #expect(text.contains(hint) && text.hasSuffix("exit \(code)\n"), "\(command): \(text)")
    }

    @Test("a wrong leading slash names the keys that exist")
    func slash() throws {
        _ = try harness.kvctl("rules", "set", "/shop/a", "integer")
        for (command, code) in [
            ("get shop/a", 1), ("del shop/a", 0), ("del shop/a --dry-run", 0), ("edit shop/a", 0),
            ("ls shop/a", 0), ("get shop/ shop0 --range", 0), ("get shop/ --from-key", 0),
            ("put shop/a --from-rev 2", 1), ("put shop/a --ignore-value", 1),
            ("history shop/a", 1), ("history purge shop/a", 1), ("history keep shop/", 0),
            ("import $DIR/in --prefix shop --dry-run", 0), ("rules test shop/", 0),
            ("rules test shop/a x", 0), ("rules del shop/a", 1),
            ("rules set shop/ json --dry-run", 0),
            ("rules set shop/a --exact json --dry-run", 0), ("service list --instances shop/", 0),
            ("txn <<<$'\\nget shop/a\\n\\n'", 0), ("txn <<<$'ver(\"shop/a\") > \"0\"\\n\\n\\n'", 0),
            ("rollout status shop", 0), ("rollout start shop/a 2 --to 1%", 0),
        ] {
            try check(command, says: "did you mean /shop/", exits: code)
        }
        try check("rollout status /shop", says: "did you mean shop/a?", exits: 0)
        try check("rollout abort /shop/a", says: "in progress for shop/a", exits: 1)
        #expect(try harness.kvctl("rollout", "abort", "shop/a").code == 0)
        try check("rollout start shop --from $DIR/in --to 1%", says: "mean /shop/", exits: 0)
        try check("put shop/b 1", says: "did you mean /shop/b?", exits: 0)
    }

    @Test("commands that read the history also name deleted keys")
    func deleted() throws {
        for (command, code) in [
            ("history purge gone/a", 1), ("history gone/a", 1), ("undo gone", 1),
            ("rollback gone --to 3", 0), ("diff gone --from 3", 0),
        ] {
            try check(command, says: "did you mean /gone", exits: code)
        }
        try check("history purge /gone/a", says: "These remain", exits: 0)
    }

    @Test("a prefix that is given as a key names the remedy")
    func prefix() throws {
        _ = try harness.kvctl("role", "add", "reader")
        for (command, advice, code) in [
            ("get /shop", "add --prefix", 1), ("get shop/", "add --prefix", 1),
            ("del /shop/", "add --prefix", 0), ("history purge /shop", "add --prefix", 1),
            ("rules set /shop --exact json --dry-run", "use --dir", 0),
            ("rollout start /shop 1 --to 1%", "use --from", 0),
            ("role grant-permission reader read /shop/", "add --prefix", 0),
        ] {
            try check(command, says: "keys under /shop/ (1 key), \(advice)", exits: code)
        }
    }

    @Test("correct arguments get no hint")
    func silent() throws {
        let errors: String = try harness.script(
            """
            $KVCTL put shop/a 1 >/dev/null 2>&1
            for line in 'put shop/a 2' 'put shop/b 1' 'put /shop/b 1' 'put new/a 1' 'put top 1' \
                'get shop/a' 'del none' 'del /sho' 'get none/ --prefix' 'rules test shop/'; do
                $KVCTL $line 2>&1 >/dev/null
            done
            """)
        #expect(errors == "")
    }
}
