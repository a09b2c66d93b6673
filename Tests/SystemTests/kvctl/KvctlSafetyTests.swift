import Foundation
import Testing

/// An unset shell variable or a typo must not destroy data.
@Suite("kvctl destroys nothing by accident", .serialized)
struct KvctlSafetyTests {
    @Test("put rejects a missing value and accepts an explicitly empty one")
    func missingValue() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.kvctl("put", "k", "precious")
        let refused = try harness.kvctl("put", "k")
        #expect(refused.code == 2 && refused.errors.contains(#"give "" after the key"#))
        #expect(try harness.kvctl("put", "k", "-").code == 2)
        #expect(try harness.kvctl("get", "k").output == "k\nprecious\n")
        #expect(try harness.kvctl("put", "k", input: "typed").output == "OK\n")
        #expect(try harness.kvctl("get", "k").output == "k\ntyped\n")
        #expect(try harness.kvctl("put", "k", "").output == "OK\n")
        #expect(try harness.kvctl("get", "k").output == "k\n\n")
    }

    @Test("a closed standard stream is an error, and no other file takes its descriptor")
    func closedStreams() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.kvctl("put", "k", "precious")
        let output = try harness.script(
            #"""
            "$KVCTL" put k <&- 2>&1 | cut -d: -f2-
            "$KVCTL" put k - <&- 2>&1 | cut -d: -f2-
            "$KVCTL" get k >&- || echo "exit $?"
            "$KVCTL" get k 2>&-
            """#)
        #expect(
            output == """
                 cannot read stdin: Bad file descriptor
                 cannot read stdin: Bad file descriptor
                exit 1
                k
                precious

                """)
    }

    @Test("del requires a key, and --dry-run only reports what it would delete")
    func deletion() async throws {
        let harness = try await KvctlHarness()
        for key in ["a/1", "a/2", "b"] { _ = try harness.kvctl("put", key, "x") }
        #expect(try harness.kvctl("del", "--prefix").code == 2)
        #expect(try harness.kvctl("del", "a/", "--prefix", "--dry-run").output == "2\n")
        #expect(
            try harness.kvctl("del", "a/2", "--dry-run", "--prev-kv").output == "1\na/2\nx\n")
        #expect(try harness.kvctl("get", "", "--prefix", "--count-only").output == "3\n")
        #expect(try harness.kvctl("del", "--all").output == "3\n")
    }

    @Test("a key's history is shown, and an old value can be restored")
    func history() async throws {
        let harness = try await KvctlHarness()
        let first = try await harness.client.put("k", "one\ntwo\n")
        _ = try harness.kvctl("put", "k", "one\n2\n")
        _ = try harness.kvctl("del", "k")
        _ = try harness.kvctl("put", "other", "x")
        func history(_ key: String) throws -> String {
            // Drop the indented lines with the author, time and reason.
            try harness.kvctl("history", key).output.split(separator: "\n")
                .filter { !$0.hasPrefix("  ") }.map { $0 + "\n" }.joined()
        }
        #expect(
            try history("k") == """
                revision \(first) PUT version 1
                + one
                + two
                revision \(first + 1) PUT version 2
                - two
                + 2
                revision \(first + 2) DELETE
                - one
                - 2

                """)
        #expect(try harness.kvctl("put", "k", "--from-rev", "\(first)").output == "OK\n")
        #expect(try harness.kvctl("get", "k", "--raw").output == "one\ntwo\n")
        // The change history survives compaction, including the replaced values.
        let whole = try history("k")
        _ = try harness.kvctl("compaction", "\(first + 3)")
        #expect(try history("k") == whole)
        #expect(
            try harness.kvctl("history", "k").errors.contains(
                "revisions before \(first + 3) are compacted; only manual changes are retained"))
        #expect(try history("other") == "revision \(first + 3) PUT version 1\n+ x\n")
        #expect(try harness.kvctl("history", "never").code == 1)
        #expect(try harness.kvctl("put", "k", "--from-rev", "\(first)").output == "OK\n")
    }

    @Test("bytes that are not valid UTF-8 are stored and returned unchanged")
    func bytes() async throws {
        let harness = try await KvctlHarness()
        let output = try harness.script(
            #"""
            word=$'caf\xe9'
            hex() { od -An -tx1 | tr -d ' \n'; echo; }
            "$KVCTL" put "k$word" "$word" >/dev/null
            "$KVCTL" get --prefix k | hex
            "$KVCTL" get "k$word" --raw | "$KVCTL" put copy -
            "$KVCTL" get copy --raw | hex
            echo 1 >"$DIR/$word.file"; "$KVCTL" put "$word.file" --file "$DIR/$word.file" >/dev/null
            mkdir "$DIR/$word"; printf 'a\n\n' >"$DIR/$word/$word"
            "$KVCTL" import "$DIR/$word" --prefix i/ >/dev/null 2>&1
            "$KVCTL" get "i/$word" --raw | hex
            V=$word "$KVCTL" lease run -- sh -c 'printf %s "$1$V"' - "$word" 2>/dev/null | hex
            printf 'put t "%s"\n' "$word" | { echo; cat; } | "$KVCTL" txn >/dev/null
            "$KVCTL" get t --raw | hex
            """#)
        #expect(
            output == """
                6b636166e90a636166e90a
                OK
                636166e9
                610a0a
                636166e9636166e9
                636166e9

                """)
    }

    @Test("only its owner can read a snapshot")
    func snapshotMode() async throws {
        let harness = try await KvctlHarness()
        let path = harness.path("backup.snap")
        #expect(try harness.kvctl("snapshot", "save", path).code == 0)
        #expect(
            try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? Int
                == 0o600)
    }
}
