import Foundation
import MartletProcessSupport
import Testing

@Suite("kvctl import --prune", .serialized)
struct PruneTests {
    private func keys(_ prefix: String, _ harness: KvctlHarness) async throws -> [String] {
        try await harness.client.all(prefix: prefix).keys.sorted()
    }

    @Test("it deletes only the keys of removed files, in the revision of the other changes")
    func mirrors() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script(
            """
            cd "$DIR"; mkdir -p in/.git; printf 2 >in/a; printf 2 >in/b; mkfifo in/pipe
            for key in app app/a app/old/x app/pipe app/.git/config app2/a app-x; do
                $KVCTL put $key 1
            done
            $KVCTL put app/leased 1 --lease "$($KVCTL lease grant 600 | cut -d' ' -f2)"
            """)
        let before: [String] = try await keys("app", harness)
        let revision: Int64 = try await harness.client.status().header.revision
        let folder: String = harness.path("in")
        let planned = try harness.kvctl("import", folder, "--prefix", "app", "--prune", "--dry-run")
        #expect(planned.code == 0 && planned.output == "~ app/a\n+ app/b\n- app/old/x\n")
        #expect(planned.errors.contains("keeps 1 key attached to a lease: app/leased"))
        #expect(planned.errors.contains("keeps 2 keys whose file is skipped"))
        #expect(try await keys("app", harness) == before)

        let pruned = try harness.kvctl("import", folder, "--prefix", "app", "--prune", "-w", "json")
        #expect(pruned.output.contains(#""deleted":["\#(base64("app/old/x"))"]"#))
        #expect(pruned.errors.contains("1 new, 1 changed, 1 deleted"))
        #expect(
            try await keys("app", harness)
                == (before.filter { $0 != "app/old/x" } + ["app/b"]).sorted())
        #expect(try await harness.client.status().header.revision == revision + 1)
        #expect(try harness.kvctl("undo", "app").code == 0)
        #expect(try await keys("app", harness) == before)
    }

    @Test("a wrong directory or prefix deletes nothing, and reserved keys survive --force")
    func slips() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.script(
            """
            cd "$DIR"; mkdir all empty other few broken
            for n in $(seq 12); do echo $n >all/$n; done
            cp all/1 few; cp all/1 other/x; cp all/* broken; ln -sf nowhere broken/1
            $KVCTL import all --prefix app; $KVCTL rules set port integer
            """)
        let revision: Int64 = try await harness.client.status().header.revision
        for (folder, prefix, message) in [
            ("empty", "app", "no key under app/ has a file"),
            ("other", "app", "no key under app/ has a file"), ("few", "app", "most keys"),
            ("broken", "app", "could not be read"),
            ("missing", "app", "cannot read"),
        ] {
            let result = try harness.kvctl(
                "import", harness.path(folder), "--prefix", prefix, "--prune")
            #expect(result.code == 1 && result.errors.contains(message), "\(result.errors)")
        }
        let everything = try harness.kvctl("import", harness.path("all"), "--all", "--prune")
        #expect(everything.code == 1 && everything.errors.contains("names no directory"))
        let partial = try harness.kvctl(
            "import", harness.path("broken"), "--prefix", "new", "--atomic")
        #expect(partial.code == 1 && partial.errors.contains("nothing was written"))
        #expect(try await harness.client.status().header.revision == revision)
        _ = try harness.script(#"$KVCTL import "$DIR/other" --all --prune --force"#)
        #expect(
            try harness.kvctl("get", "", "--prefix", "--keys-only").output
                == "martlet/rules/port\n\nx\n\n")
    }

    @Test("in batches, nothing is deleted unless every file was written")
    func renamedFile() async throws {
        let harness = try await KvctlHarness(serverArguments: ["--max-request-bytes", "10000"])
        _ = try harness.script(
            """
            cd "$DIR"; mkdir in; echo 1 >in/kept; echo 1 >in/old; $KVCTL import in --prefix app
            rm in/old; head -c 20000 /dev/zero >in/new
            """)
        let failed = try harness.kvctl(
            "import", harness.path("in"), "--prefix", "app", "--prune", "--no-atomic")
        #expect(failed.code == 1 && failed.errors.contains("0 deleted"), "\(failed.errors)")
        #expect(try await keys("app/", harness) == ["app/kept", "app/old"])
        _ = try harness.script(
            """
            cd "$DIR"; head -c 6000 /dev/zero | tee in/new >in/more
            $KVCTL import in --prefix app --prune --no-atomic
            """)
        #expect(try await keys("app/", harness) == ["app/kept", "app/more", "app/new"])
    }
}
