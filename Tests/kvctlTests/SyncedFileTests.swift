import Foundation
import MartletClientCommand
import Testing

@testable import kvctl

@Suite("Files written by kvctl watch") struct SyncedFileTests {
    private func values(_ pairs: [(String, String)], prefix: String) -> PrefixValues {
        var values = PrefixValues(prefix: Array(prefix.utf8))
        for (key, value) in pairs { values.values[Array(key.utf8)] = Array(value.utf8) }
        return values
    }

    /// The file's content for these prefixes, and the warnings.
    private func content(
        of prefixes: [PrefixValues], _ format: SettingList.Format = .variables, flags: [String]
    ) throws -> (text: String, complaints: Set<String>) {
        let path = NSTemporaryDirectory() + "synced-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: path) }
        var delivery = Delivery(
            try DeliveryOptions.parse([format == .json ? "--json" : "--env", path] + flags))
        try delivery.writeFiles(delivery.render(prefixes))
        return (
            try String(contentsOfFile: path, encoding: .utf8),
            Set(delivery.warnings.map { String($0.trimmingPrefix("\(path): ")) })
        )
    }

    private func content(
        _ pairs: [(String, String)], _ format: SettingList.Format, prefix: String = "cfg",
        flags: [String] = []
    ) throws -> (text: String, complaints: Set<String>) {
        try content(of: [values(pairs, prefix: prefix)], format, flags: flags)
    }

    @Test("a shell reads back every stored value unchanged")
    func shell() throws {
        let values = [
            "plain/x:1,2", "", "two words", "it's", "$HOME `id` \\ \"", "'$HOME' `id` \\n \\\\ \"",
            "a\nb", "é # !", "a'\nb", "*", #"C:\logs\"#, #"\\host\x"#, #"a\"#,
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

    @Test("keys become uppercase variable names, and may share one if their values are equal")
    func names() throws {
        let pairs = [
            ("cfg/db/max-size", "5\n"), ("cfg/db_max.size", "5\n"), ("cfg/2nd", "7"), ("cfg", "8"),
        ]
        #expect(try content(pairs, .variables).text == "CFG=8\n_2ND=7\nDB_MAX_SIZE=5\n")
    }

    @Test(".NET's nested settings keep their names, also if another source overrides them")
    func dotNet() throws {
        let file = #"{"Port": 1, "Db": {"Host": "a", "Pool:Size": 2, "Tags": ["x"], "User": "u"}}"#
        let prefixes = [
            values([("a/appsettings.json", file), ("a/Db/User", "v")], prefix: "a/"),
            values([("b/db/host", "b"), ("b/db__pool__size", "3")], prefix: "b/"),
        ]
        #expect(
            try content(of: prefixes, flags: ["--expand"]).text
                == "PORT=1\nDb__Tags__0=x\nDb__User=v\nDb__Host=b\nDb__Pool__Size=3\n")
    }

    private func expanded(_ pairs: [(String, String)], _ format: SettingList.Format = .variables)
        throws -> String
    {
        try content(pairs, format, flags: ["--expand"]).text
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
        let pairs = [("cfg", "a: 1"), ("cfg/db", "b: 2")]
        #expect(
            try content(pairs, .variables, flags: ["--expand", "--format", "yaml"]).text
                == "A=1\nDB_B=2\n")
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

    @Test("a later prefix overrides an earlier one, and a list replaces a list")
    func prefixes() throws {
        let base = values([("a/app.yml", "x: 1\ny: 1\nl: [1, 2]\nm: [1]\nn: [1, 2]")], prefix: "a/")
        let later = values(
            [("b/o.yml", "l: [3]\nm: []"), ("b/x", "2"), ("b/n", "3,4")], prefix: "b/")
        #expect(
            try content(of: [base, later], flags: ["--expand"]).text == "Y=1\nL_0=3\nN=3,4\nX=2\n")
        #expect(try expanded([("cfg/a.yml", "l: [1, 2]"), ("cfg/l", "3")]) == "L=3\n")
    }

    @Test("an unknown profile or layer is an error, and unused profiles and formats are named")
    func selection() throws {
        let pairs = [("cfg/.env", "A=1"), ("cfg/.env.prod", "A=2"), ("cfg/log.xml", "<a/>")]
        let (text, complaints) = try content(pairs, .variables, flags: ["--expand"])
        #expect(text == "A=1\nLOG_XML='<a/>'\n")
        #expect(complaints.contains { $0.contains("prod, none is active") })
        #expect(complaints.contains { $0.contains("does not read .xml") })
        for (flag, words) in [("--config-profile", "the profiles are prod"), ("--layer", "no key")]
        {
            let failure = #expect(throws: CommandFailure.self) {
                try content(pairs, .variables, flags: ["--expand", flag, "prd"])
            }
            #expect(failure?.text.contains(words) == true)
        }
    }

    @Test("a key that overrides spring.profiles.active also selects that profile")
    func overriddenProfile() throws {
        let pairs = [
            ("cfg/application.yml", "spring.profiles.active: dev"),
            ("cfg/application-dev.yml", "a: dev"),
            ("cfg/application-prod.yml", "a: prod"), ("cfg/spring/profiles/active", "prod"),
        ]
        #expect(try expanded(pairs) == "A=prod\nSPRING_PROFILES_ACTIVE=prod\n")
        #expect(throws: CommandFailure.self) {
            try content(pairs, .variables, flags: ["--expand", "--config-profile", "dev"])
        }
    }

    @Test(
        "profiles, references and Spring's spellings are resolved over all prefixes",
        arguments: [
            ([".env": "H=a\nU=${H}"], [".env": "H=b"], "H=b U=b"),
            (["x.env": "U=${DB_HOST}"], ["db/host": "b\n"], "DB_HOST=b U=b"),
            ([".env": "H=a\nU=${H}"], ["x.yml": "h: b"], "H=b U=b"),
            (
                ["application.yml": "p.maxSize: 1"], ["application.yml": "p.max-size: 2"],
                "P_MAX_SIZE=2"
            ),
            (["application.yml": "p.maxSize: 1"], [".env": "P_MAX_SIZE=2"], "P_MAX_SIZE=2"),
            (["application.yml": "p.maxSize: 1", "p/max-size": "2"], [:], "P_MAX_SIZE=2"),
            (["p/maxSize": "1"], ["application.yml": "p.max-size: 2"], "P_MAX_SIZE=2"),
            (["x.yml": "maxSize: 1"], ["x.yml": "max-size: 2"], "MAXSIZE=1 MAX_SIZE=2"),
            (["default.json": "{}", "prod.json": "{"], ["shop.json": #"{"a": 1}"#], "A=1"),
            (
                ["application.yml": "spring.profiles.include: x", "application-y.yml": "y: 1"],
                ["application.yml": "spring.profiles.include: y", "application-x.yml": "x: 1"],
                "SPRING_PROFILES_INCLUDE=x,y X=1 Y=1"
            ),
            (
                [
                    "application.yml": "spring.profiles.active: [x]", "application-x.yml": "{",
                    "application-y.yml": "y: 1",
                ],
                [".env": "SPRING_PROFILES_ACTIVE=y"], "SPRING_PROFILES_ACTIVE=y Y=1"
            ),
        ] as [([String: String], [String: String], String)])
    func together(first: [String: String], second: [String: String], expected: String) throws {
        let prefixes: [PrefixValues] = [("a/", first), ("b/", second)].map { prefix, keys in
            values(keys.map { (prefix + $0, $1) }, prefix: prefix)
        }
        let text: String = try content(of: prefixes, flags: ["--expand", "--allow-empty"]).text
        #expect(text.split(separator: "\n").sorted().joined(separator: " ") == expected)
    }

    @Test("a profile file applies if it is the watched key")
    func watchedProfile() throws {
        let key = "cfg/.env.prod"
        #expect(
            try content([(key, "A=2")], .variables, prefix: key, flags: ["--expand"]).text
                == "A=2\n")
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
        #expect(try content([], .json, flags: ["--allow-empty"]).text == "{}\n")
        #expect(try content([], .variables, flags: ["--allow-empty"]).text == "")
    }
}
