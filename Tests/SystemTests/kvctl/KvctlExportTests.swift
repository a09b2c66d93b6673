import Foundation
import Testing

/// Importing a directory and exporting its keys are inverse operations.
@Suite("kvctl import and export", .serialized)
struct KvctlExportTests {
    @Test("unusual keys survive an export and an import, also from an old revision")
    func keys() async throws {
        let harness = try await KvctlHarness()
        let output = try harness.script(
            #"""
            cd "$DIR"
            for k in "" / /db /db/host /cache/ //x /. /../q /%value /100%; do
                "$KVCTL" put "a$k" "value of $k" >/dev/null
            done
            "$KVCTL" export a one 2>/dev/null
            "$KVCTL" import one --prefix b >/dev/null 2>&1
            "$KVCTL" export b/ two 2>/dev/null   # without the key "b" itself
            diff -r one two || true
            diff <("$KVCTL" get a --prefix | sed 's/^a//') <("$KVCTL" get b --prefix | sed 's/^b//')
            rev=$("$KVCTL" get a -w json | grep -o '"revision":[0-9]*' | head -n 1 | cut -d: -f2)
            "$KVCTL" put a/db new >/dev/null
            "$KVCTL" export a three --rev "$rev" 2>/dev/null
            diff -r one three
            cat one/db/%value
            "$KVCTL" export / four --allow-empty 2>/dev/null; "$KVCTL" put /app/k 1 >/dev/null
            "$KVCTL" export / four 2>/dev/null; find four -type f
            """#)
        #expect(output == "Only in one: %value\nvalue of /db" + "four/app/k\n")
    }

    @Test("symbolic links, as in a ConfigMap, are followed and preserved, and loops are reported")
    func links() async throws {
        let harness = try await KvctlHarness()
        let output = try harness.script(
            #"""
            cd "$DIR"; mkdir -p cm/..2026 other; echo a >cm/..2026/app.yaml; echo f >other/f
            ln -s ..2026 cm/..data; ln -s ..data/app.yaml cm/app.yaml; ln -s ../other cm/sub
            "$KVCTL" import cm --prefix cm 2>/dev/null
            "$KVCTL" put cm/sub/f new >/dev/null
            "$KVCTL" export cm cm 2>/dev/null
            readlink cm/app.yaml cm/sub; cat other/f; echo
            ln -s . cm/sub/loop
            "$KVCTL" import cm --prefix cm --dry-run 2>&1 | grep -c 'links to one of its parent' || true
            """#)
        #expect(output == "+ cm/app.yaml\n+ cm/sub/f\n..data/app.yaml\n../other\nnew\n1\n")
    }
}
