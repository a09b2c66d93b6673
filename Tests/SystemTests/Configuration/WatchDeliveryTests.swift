import Foundation
import MartletProcessSupport
import Testing

/// The files and the directory that `kvctl watch` writes, and the slips around them.
@Suite("Delivery by kvctl watch", .serialized)
struct WatchDeliveryTests {
    private let harness: KvctlHarness

    init() async throws { harness = try await KvctlHarness() }

    private func text(_ name: String) -> String? {
        try? String(contentsOfFile: harness.path(name), encoding: .utf8)
    }

    @Test("a reader of --dir never sees a file missing or an older one after a newer one")
    func wholeChanges() async throws {
        _ = try harness.script("for key in a d/z gone; do $KVCTL put app/$key 0; done")
        let watch = try harness.start(["watch", "app", "--dir", harness.path("live")])
        try await eventually("\(watch.errors)") { text("live/gone") == "0" }
        let writer = try BackgroundCommand(
            URL(filePath: "/bin/sh"),
            [
                "-c",
                """
                for i in $(seq 30); do printf '\\nput app/a %s\\nput app/d/z %s\\ndel app/gone\\n\\n\\n' $i $i |
                    "$0" --endpoints \(harness.cluster.endpoints) txn; done
                """, ProcessCluster.program("kvctl").path,
            ], in: harness.cluster.directory)
        var newest = 0
        let deadline = ContinuousClock.now + hangLimit
        while newest < 30 {
            try #require(.now < deadline, "\(writer.errors) \(watch.errors)")
            for name in ["live/a", "live/d/z"] {
                let number = try #require(text(name).flatMap { Int($0) })
                try #require(number >= newest)
                newest = number
            }
        }
        #expect(text("live/gone") == nil)
        try await eventually("old versions are removed") {
            try FileManager.default.contentsOfDirectory(atPath: harness.path("live")).count == 4
        }
    }

    @Test("a forgotten --prefix or leading slash leaves the files as they are")
    func slips() async throws {
        _ = try await harness.client.put("/app/port", "80")
        try "PORT=79\n".write(toFile: harness.path("env"), atomically: true, encoding: .utf8)
        let forgotten = try harness.kvctl("watch", "/app/", "--env", harness.path("env"))
        #expect(forgotten.code == 2 && forgotten.errors.contains("add --prefix"))
        #expect(
            try harness.kvctl("watch", "app/", "--prefix", "--env", harness.path("env")).code == 2)
        #expect(text("env") == "PORT=79\n")
        let typo = try harness.kvctl("watch", "/typo/", "--prefix", "--json", harness.path("json"))
        #expect(typo.code == 1 && typo.errors.contains("--allow-empty") && text("json") == nil)
        let slash = try harness.kvctl("watch", "app/", "--dir", harness.path("live"))
        #expect(slash.code == 2 && slash.errors.contains("did you mean /app/"), "\(slash.errors)")
        #expect(!FileManager.default.fileExists(atPath: harness.path("live")))
    }

    @Test("a change that waits for a command that never exits is reported")
    func endlessCommand() async throws {
        let watch = try harness.start([
            "watch", "app/", "--prefix", "--", "sh", "-c", "echo up; exec sleep 600",
        ])
        try await eventually("\(watch.errors)") { watch.output == "up\n" }
        _ = try await harness.client.put("app/port", "80")
        try await eventually("\(watch.errors)") {
            watch.errors.contains("use kvctl run")
        }
        watch.send(SIGTERM)
        #expect(try await watch.exitCode() == 128 + SIGTERM)
    }

    @Test(
        "python-dotenv reads each value of --env as stored, unless kvctl warns",
        .needs(.pythonClients))
    func dotenv() async throws {
        let portable = [
            #"C:\logs\"#, #"\\host\share"#, #"a\nb"#, "it's", #"say "it's" \"x"#, "a\nb", "$5 `id`",
            "x #y", " ", "é", "'",
        ]
        let values = portable + ["${HOME}", "it's $5", "a\r\nb"]
        for (index, value) in values.enumerated() {
            _ = try await harness.client.put("app/v\(index)", value)
        }
        let watch = try harness.kvctl(
            "watch", "app/", "--prefix", "--env", harness.path("env"), "--on-error", "stop", "--",
            "false")
        let script =
            "import dotenv, json, sys; print(json.dumps(dotenv.dotenv_values(sys.argv[1])))"
        let output = try run(ForeignTool.pythonPath, ["-c", script, harness.path("env")]).output
        let read = try JSONDecoder().decode([String: String].self, from: Data(output.utf8))
        for (index, value) in values.enumerated() {
            let isPortable = index < portable.count
            #expect((read["V\(index)"] == value) == isPortable, "\(value)")
            #expect(watch.errors.contains("reads V\(index) ") != isPortable, "\(value)")
        }
    }
}
