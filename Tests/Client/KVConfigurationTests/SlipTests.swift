import Configuration
import Foundation
import KVClient
import KVRollouts
import MartletConfigDocuments
import MartletFileAccess
import Testing

@testable import KVConfiguration

@Suite("Invalid values and copied secrets") struct SlipTests {
    private func stored(_ values: [String: String], secrets: [String] = []) -> StoredConfiguration {
        var configuration = StoredConfiguration(
            providerName: "test", prefix: "/app/", secrets: SecretNames(secrets),
            expansion: .init(selection: LayerSelection(profiles: ["prod"])))
        _ = configuration.replace(with: values.map { ("/app/" + $0.key, Array($0.value.utf8)) })
        return configuration
    }

    /// What a start from the cache file gives. The file must not have the secret.
    private func cached(_ live: StoredConfiguration) throws -> StoredConfiguration {
        let path = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
        defer { unlink(path) }
        let origin = StoreOrigin(clusterID: .max, revision: 7)
        try ProviderCache(path: path).write(live.cacheEntries(withSecrets: false), origin: origin)
        #expect(ProviderCache(path: path).readOrigin() == origin)
        let entries = try #require(ProviderCache(path: path).read())
        let bytes: [UInt8] = entries.flatMap { $0.pair.value + ($0.newerValue ?? []) }
        #expect(!bytes.contains("hidden".utf8))
        #expect(ConfigurationCache(path: path).read()?.count == entries.count, "as released")
        var configuration = stored([:])
        _ = configuration.load(cached: entries)
        return configuration
    }

    @Test(
        "settings survive a value that has none",
        arguments: [
            "key:hidden\nport: 81", "key:hidden\nport:81", "key=hidden", "- port: 1", "", "off",
        ])
    func scalar(text: String) throws {
        var live = stored(["db": "key: hidden\nport: 80"], secrets: ["db.key"])
        _ = try live.content("db.port")
        #expect(live.put(["/app/db": text]).documentErrors.count == 1)
        #expect(try live.content("db.port") == .string("80"))
        #expect(try cached(live).content("db.port") == .string("80"))
        let fresh = stored(["db": text], secrets: ["db.key"])
        #expect(try fresh.isSecret("db") == true)
        #expect(try cached(fresh).content("db") == nil)
        _ = live.put(["/app/db": "port: 82"])
        #expect(live.errors().isEmpty)
    }

    @Test(
        "text may replace a sentence with a colon, and a change to a document may be undone",
        arguments: [
            ["Note: closed", "Note that we are open"], ["Note: closed", ""],
            ["off", "a: 1\nb: 2", "a: 2\nb: 2", "off"],
        ])
    func intendedScalar(texts: [String]) throws {
        var live = stored([:])
        #expect(texts.flatMap { live.put(["/app/x": $0]).warnings }.count == 1)
        #expect(live.errors().isEmpty)
        #expect(try cached(live).content("x") == texts.last.map(ConfigContent.string))
    }

    @Test(
        "the program's reads decide whether a key is a document",
        arguments: [
            (#"{"port": 80"#, true), ("port 80\nhost: h", true), ("[::1]:80", false),
            ("Note: open: daily", false), ("{name} says: hi", false),
        ])
    func uses(text: String, resemblesDocument: Bool) throws {
        var staged = StagedKeys()
        staged.changed = [Array("/app/x".utf8)]
        let asText = stored(["x": text])
        #expect(asText.errors().isEmpty, "an unread key stops no other rollout")
        #expect(asText.errors(staged: staged).count == (resemblesDocument ? 1 : 0))
        _ = try asText.content("x")
        #expect(asText.errors(staged: staged).isEmpty)

        var asDocument = stored([:])
        _ = try asDocument.content("x.port")
        #expect(asDocument.put(["/app/x": text]).documentErrors.count == 1)
    }

    @Test("a staged value is judged by the program's reads, and by the value that it replaces")
    func stagedText() throws {
        var staged = StagedKeys()
        staged.changed = [Array("/app/x".utf8)]
        var live = stored(["x": "Subject: Hi\n\nDear x,\nbye"])
        _ = live.put(["/app/x": "Subject: Hi\n\nDear y,\nbye"])
        #expect(live.errors(staged: staged).isEmpty)

        var plain = stored(["x": "port:2\nhost:h"])
        #expect(plain.errors(staged: staged).isEmpty)
        _ = try plain.content("x.port")
        #expect(plain.errors(staged: staged).count == 1 && plain.errors().isEmpty)
        _ = plain.put(["/app/x": "off"])
        #expect(plain.errors(staged: staged).isEmpty)
    }

    @Test(
        "a document with only comments is valid and empty",
        arguments: [
            ("x", "on: 1"), ("x/a.yaml", "on: 1"), ("x/a.toml", "on = 1"),
            ("x/a.properties", "on=1"),
            ("x/.env", "ON=1"),
        ], ["# on: 1", "#off\n\n  # for now\n", "\u{feff}# on: 1\r\n"])
    func comments(document: (name: String, text: String), comment: String) throws {
        var staged = StagedKeys()
        staged.changed = [Array("/app/\(document.name)".utf8)]
        var live = stored([document.name: document.text])
        #expect(try live.content("x.on") == .string("1"))
        _ = live.put(["/app/\(document.name)": comment])
        for configuration in [live, try cached(live), stored([document.name: comment])] {
            #expect(try configuration.content("x.on") == nil)
            #expect(configuration.errors(staged: staged).isEmpty)
        }
    }

    @Test("the cache remembers a document that has only secrets")
    func onlySecrets() throws {
        let entries = stored(["db": "key: hidden"], secrets: ["db.key"]).cacheEntries(
            withSecrets: false)
        var restarted = stored([:], secrets: ["db.key"])
        _ = restarted.load(cached: entries)
        _ = restarted.put(["/app/db": "key:hidden"])
        #expect(restarted.invalidKeys.count == 1)
        #expect(throws: KVConfigurationError.self) { try restarted.content("db.key") }
    }

    @Test("only an edited key keeps its cached settings", arguments: ["db", "db/a.yaml"], [2, 9])
    func recreated(name: String, createRevision: Int64) throws {
        var pair = StoredPair(key: "/app/" + name, value: Array("port: 1".utf8), createRevision: 2)
        var live = stored([:])
        _ = live.load([pair])
        var restarted = try cached(live)
        pair.value = Array("[a".utf8)
        pair.createRevision = createRevision
        _ = restarted.load([pair])
        let port = try? restarted.content("db.port")
        #expect(port == (createRevision == 2 ? .string("1") : nil))
    }

    @Test("a fetch notices a recreated key, unless it may be staged", arguments: [false, true])
    func fetchOfRecreated(mayBeStaged: Bool) {
        var live = stored([:])
        _ = live.load([StoredPair(key: "/app/db", value: Array("port: 1".utf8), createRevision: 2)])
        var pair = Etcd.KeyValue()
        pair.key = Data("/app/db".utf8)
        pair.value = Data("[a".utf8)
        pair.createRevision = 9
        live.load(fetched: [pair], mayBeStaged: mayBeStaged)
        let port = try? live.content("db.port")
        #expect(port == (mayBeStaged ? .string("1") : nil))
    }

    @Test(
        "the files that kvctl rejects are errors, and no others",
        arguments: [
            (["a.yaml": "a: 1\n b: 2"], 1), (["a.json": "1"], 1), ([".env": "A=${B}"], 1),
            (["a.yaml": "x: 1", "b.toml": "x = 2"], 1), (["a.yaml": "x: 1", ".env": "X=2"], 1),
            ([".env": "A=${B}", "b": "1"], 0), (["text": "x: y: z"], 0),
            (["application.yml": "x: 1", "application-dev.yml": "{"], 0),
            (["application.yml": "x: 1", "application-prod.yml": "x: 2"], 0),
        ] as [([String: String], Int)])
    func errors(values: [String: String], count: Int) {
        #expect(stored(values).errors().count == count)
    }

    @Test(
        "a copy or another spelling of a secret is secret",
        arguments: [
            ([".env": "DB_API_KEY=hidden\nA=x${DB_API_KEY}\nURL=x$A\nURL_PORT=1"], "url"),
            ([".env": "DB_API_KEY=hidden\nURL_PORT=1", ".env.prod": "URL=x${DB_API_KEY}"], "url"),
            ([".env": "URL=x${DB_API_KEY}\nURL_PORT=1", "db/api-key": "hidden"], "url"),
            ([".env": "URL=x${DB}\nURL_PORT=1", "db": "apiKey: hidden"], "url"),
            ([".env": "RAW=hidden\nDB_API_KEY=${RAW}\nURL_PORT=1"], "raw"),
            (["a.yaml": "db: {apiKey: &k hidden}\nurl: {key: *k, port: 1}"], "url.key"),
            (["a.yaml": "url: &u {apiKey: hidden, port: 1}\ndb: {<<: *u}"], "url.apiKey"),
            (["": "a: [&k hidden]\nb: *k\ndb.apiKey: *k\nurl.port: 1"], "b"),
            (["a.yaml": "db:\n  apiKey:hidden\nurl.port: 1"], "db"),
            (["": "db:\n  apiKey:hidden\nurl.port: 1"], "db"),
            (["a.properties": "db.api-key=hidden\nurl.port=1"], "db.api-key"),
            (["a.json": #"{"Db": {"ApiKey": "hidden"}, "url.port": 1}"#], "Db.ApiKey"),
            (["DB_API_KEY": "hidden", "url/port": "1"], "DB_API_KEY"),
        ] as [([String: String], String)], ["db.apiKey", "DB_API_KEY"])
    func secrets(example: (values: [String: String], copy: String), declared: String) throws {
        let live = stored(example.values, secrets: [declared])
        #expect(try live.isSecret(example.copy) == true)
        #expect(try live.isSecret("url.port") == false)
        #expect(try cached(live).content("url.port") == .string("1"))
    }

    @Test("settings that outlast a broken reference stay secret, and stay in the cache")
    func outdated() throws {
        var live = stored([".env": "KEY=hidden\nURL=x${KEY}\nPORT=1"], secrets: ["key"])
        _ = live.put(["/app/.env": "URL=x${TYPO}"])
        #expect(try live.isSecret("url") == true)
        #expect(try cached(live).content("port") == .string("1"))
    }
}
