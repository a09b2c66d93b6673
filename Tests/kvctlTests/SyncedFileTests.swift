import ClientCommand
import Foundation
import KVClient
import Testing

@testable import kvctl

@Suite("Files written by kvctl watch") struct SyncedFileTests {
    /// The file's content for these keys, and the warnings.
    private func content(
        _ pairs: [(String, String)], _ format: SyncedFile.Format, prefix: String = "cfg",
        expansion: SyncedFile.Expansion? = nil
    ) throws -> (text: String, complaints: Set<String>) {
        let path = NSTemporaryDirectory() + "kept-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: path) }
        var file = SyncedFile(path, format, prefix: Array(prefix.utf8), expansion: expansion)
        file.apply(
            pairs.map { key, value in
                var event = Etcd.Event()
                event.kv.key = Data(key.utf8)
                event.kv.value = Data(value.utf8)
                return event
            })
        try file.write(file.content())
        return (try String(contentsOfFile: path, encoding: .utf8), try file.content().complaints)
    }

    @Test("a shell reads back every stored value unchanged")
    func shell() throws {
        let values = [
            "plain/x:1,2", "", "two words", "it's", "$HOME `id` \\ \"", "'$HOME' `id` \\n \\\\ \"",
            "a\nb", "é # !", "a'\nb", "*",
        ]
        let pairs = values.enumerated().map { ("cfg/v\($0)", $1) }
        let text = try content(pairs, .variables).text
        #expect(text.hasPrefix("V0=plain/x:1,2\nV1=\n"))
        let names = values.indices.map { "\"$V\($0)\"" }.joined(separator: " ")
        let shell = Process()
        let output = Pipe()
        shell.executableURL = URL(filePath: "/bin/sh")
        shell.arguments = ["-c", text + "printf '%s\\0' \(names)"]
        shell.standardOutput = output
        try shell.run()
        let read = output.fileHandleForReading.readDataToEndOfFile()
        shell.waitUntilExit()
        #expect(read == Data(values.flatMap { Array($0.utf8) + [0] }))
    }

    @Test("keys become uppercase variable names, and a duplicate name is omitted")
    func names() throws {
        let (text, complaints) = try content(
            [
                ("cfg/db/max-size", "5\n"), ("cfg/db_max.size", "6"), ("cfg/2nd", "7"),
                ("cfg", "8"), ("cfg/zero", "a\0"),
            ], .variables)
        #expect(text == "CFG=8\n_2ND=7\nDB_MAX_SIZE=5\n")
        #expect(
            complaints == [
                "cfg/db_max.size is omitted, because cfg/db/max-size already maps to DB_MAX_SIZE",
                "cfg/zero is omitted, because a variable cannot hold a zero byte",
            ])
    }

    private func expanded(_ pairs: [(String, String)], _ format: SyncedFile.Format = .variables)
        throws -> String
    {
        let expansion = SyncedFile.Expansion(watchedKey: Array("cfg".utf8), defaultFormat: nil)
        return try content(pairs, format, expansion: expansion).text
    }

    @Test("documents supply their settings to their directory, and keys override them")
    func expansion() throws {
        let pairs = [
            ("cfg/.env", "http_proxy=p\nMODE=a"), ("cfg/app.yml", "web: {port: 80, hosts: [a b]}"),
            ("cfg/db/pool.properties", "max-size=5"), ("cfg/web/port", "81"), ("cfg/x", "a: 1"),
        ]
        #expect(
            try expanded(pairs + [("cfg/MODE", "b")])
                == "http_proxy=p\nMODE=b\nWEB_PORT=81\nWEB_HOSTS_0='a b'\nDB_MAX_SIZE=5\nX='a: 1'\n"
        )
        let json = try JSONSerialization.jsonObject(with: Data(expanded(pairs, .json).utf8))
        #expect(
            json as? [String: String] == [
                "http_proxy": "p", "MODE": "a", "web.port": "81", "web.hosts[0]": "a b",
                "db/max-size": "5", "x": "a: 1",
            ])
    }

    @Test("a format applies to keys without an extension")
    func defaultFormat() throws {
        let expansion = SyncedFile.Expansion(watchedKey: Array("cfg".utf8), defaultFormat: .yaml)
        let pairs = [("cfg", "a: 1"), ("cfg/db", "b: 2")]
        #expect(try content(pairs, .variables, expansion: expansion).text == "A=1\nDB_B=2\n")
    }

    @Test(
        "names that cannot become distinct variables are errors",
        arguments: [
            ([("cfg/a.yaml", "x: 1\n端口: 2")], "cfg/a.yaml, line 2 (端口): the name cannot become"),
            ([("cfg/端口", "1")], "cfg/端口: the name cannot become"),
            (
                [("cfg/a.yaml", "a-b: 1\na_b: 1")],
                "line 1 (a-b) and cfg/a.yaml, line 2 (a_b) both set A_B"
            ),
            ([("cfg/a.yaml", "a: 1"), ("cfg/b.json", #"{"a": 2}"#)], "both set A"),
            ([("cfg/a/b", "1"), ("cfg/a.b", "2")], "both set A_B"),
        ])
    func collisions(pairs: [(String, String)], words: String) throws {
        let failure = try #require(throws: CommandFailure.self) { try expanded(pairs) }
        #expect(failure.text.contains(words), "\(failure.text)")
    }

    @Test("a prefix that ends within a name warns of its neighbors")
    func neighbors() throws {
        let pairs = [("cfg/a", "1"), ("cfg-old/a", "2")]
        #expect(
            try content(pairs, .variables).complaints.first?.contains("also matches cfg-old/a")
                == true)
        #expect(try content([pairs[1]], .variables, prefix: "cfg-").complaints == [])
    }

    @Test("the JSON file has a string for each key")
    func json() throws {
        let values = ["a/b": "\"x\"\n</script>", "é": "", "c": "8080"]
        let text = try content(values.map { ("cfg/" + $0, $1) }, .json).text
        let read = try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: String]
        #expect(read == values)
        #expect(try content([], .json).text == "{}\n")
        #expect(try content([], .variables).text == "")
    }
}
