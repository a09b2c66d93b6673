import Foundation
import MartletProcessSupport
import Testing

@Suite("kvctl with other users' keys and text", .serialized)
struct OtherUsersTextTests {
    @Test("by default, export writes no version-control metadata, even through links")
    func export() async throws {
        let output = try await KvctlHarness().script(
            """
            cd "$DIR"; mkdir -p work/.git/hooks; echo original >work/.git/config
            ln -s .git/hooks work/hooks; ln -s .git/config work/config; ln -s .git/new work/new
            for key in limit .git/config sub/.HG/hgrc hooks hooks/pre-commit config new; do
                "$KVCTL" put "app/$key" changed >/dev/null
            done
            "$KVCTL" export app/ work -w json 2>notes; grep -c include-vcs notes
            find work -type f | sort; cat work/.git/config
            "$KVCTL" export app/ work --include-vcs 2>/dev/null; cat work/.git/config
            """)
        #expect(
            output == """
                {"exported":1,"failed":0,"skipped":6}
                1
                work/.git/config
                work/limit
                original
                changed
                """)
    }

    @Test("watch --env follows a link, and writes to standard output for -")
    func environmentFile() async throws {
        let output = try await KvctlHarness().script(
            """
            cd "$DIR"; "$KVCTL" put app/port 2 >/dev/null; echo PORT=1 >shared; ln -s shared link
            for file in link -; do
                "$KVCTL" watch app/ --prefix --env="$file" --on-error stop -- false 2>/dev/null || true
            done
            [ -L link ]; [ ! -e ./- ]; cat shared
            """)
        #expect(output == "PORT=2\nPORT=2\n")
    }

    @Test("names of users and roles are escaped")
    func names() async throws {
        let harness = try await KvctlHarness()
        let name = "a\u{1b}[2J\nb"
        for command in [
            ["role", "add", name], ["role", "get", name], ["role", "list"],
            ["user", "add", name, "--no-password"], ["user", "get", name],
        ] {
            let result = try run(
                ProcessCluster.program("kvctl").path,
                ["--endpoints", harness.cluster.endpoints] + command)
            #expect(result.output.contains(#"a\x1b[2J\nb"#), "\(command): \(result)")
        }
    }

    @Test("messages escape control characters and newlines, and data stays as it is")
    func messages() async throws {
        let harness = try await KvctlHarness()
        let key = "app/a\u{1b}[2J\nkvctl: forged"
        let shown = #"app/a\x1b[2J\nkvctl: forged"#
        _ = try harness.script(#"mkdir "$DIR/new"; printf 1 >"$DIR/new/"$'a\e[2J\nkvctl: forged'"#)
        try #require(try harness.kvctl("put", key, "0").code == 0)
        try #require(
            try harness.kvctl(
                "rollout", "start", "app", "--from", harness.path("new"), "--to", "100%"
            ).code == 0)
        try #require(try harness.kvctl("put", key, "2").code == 0)
        let result = try harness.kvctl("rollout", "promote", "app", "--no-require-applied")
        #expect(result.code == 1 && result.errors.contains(shown), "\(result)")
        #expect(result.errors.count { $0 == "\n" } == 1)
        #expect(try harness.kvctl("get", key).output == "\(key)\n2\n")
    }

    @Test("a key with 100,000 segments and extreme numbers do not crash kvctl")
    func extremes() async throws {
        let harness = try await KvctlHarness()
        _ = try await harness.client.put(String(repeating: "/", count: 100_000), "1")
        let tree = try harness.kvctl("tree", "-w", "json")
        #expect(tree.code == 0 && tree.output.hasSuffix("]}]\n"))
        #expect(try harness.kvctl("compaction", "--", "\(Int64.min)").code == 1)
    }
}
