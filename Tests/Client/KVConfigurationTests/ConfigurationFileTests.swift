import Configuration
import MartletConfigDocuments
import Testing

@testable import KVConfiguration

@Suite("Keys that hold configuration files") struct ConfigurationFileTests {
    private static let files: [(name: String, text: String)] = [
        ("app.yaml", "db:\n  maxSize: 5\n  password: p\n  note: \" a\\\\$é\\\"\"\nhosts: [a, b]"),
        (
            "app.json",
            #"{"db": {"maxSize": 5, "password": "p", "note": " a\\$é\""}, "hosts": ["a", "b"]}"#
        ),
        (
            "app.properties",
            "db.maxSize=5\ndb.password=p\ndb.note=\\ a\\\\$é\"\nhosts[0]=a\nhosts[1]=b"
        ),
        ("app.toml", "hosts = ['a', 'b']\n[db]\nmaxSize = 5\npassword = 'p'\nnote = ' a\\$é\"'"),
        (".env", "DB_MAX_SIZE=5\nDB_PASSWORD=p\nDB_NOTE=' a\\$é\"'\nHOSTS=a,b"),
    ]

    private func empty(secrets: [String] = [], profiles: [String] = []) -> StoredConfiguration {
        StoredConfiguration(
            providerName: "test", prefix: "/app/", secrets: SecretNames(secrets),
            expansion: .init(selection: LayerSelection(profiles: profiles)))
    }

    @Test("every format supplies the same settings, also from the cache", arguments: files)
    func formats(name: String, text: String) throws {
        var live = empty(secrets: ["shop.db.password"])
        _ = live.put(["/app/shop/\(name)": text])
        #expect(try live.content("shop.db.password") == .string("p"))
        #expect(try live.isSecret("shop.db.password") == true)
        var cached = empty()
        _ = cached.replace(with: live.pairs(withSecrets: false))
        #expect(try cached.content("shop.db.password") == nil)
        for configuration in [live, cached] {
            #expect(try configuration.content("shop.db.maxSize", .int) == .int(5))
            #expect(try configuration.content("shop.db.note") == .string(" a\\$é\""))
            #expect(
                try configuration.content("shop.hosts", .stringArray) == .stringArray(["a", "b"]))
        }
    }

    @Test(
        "a profile overrides the base, also from the cache",
        arguments: [
            [
                "application.yml": "port: 1\nhosts: [a, b]\nname: x",
                "application-prod.properties": "port=2\nhosts[0]=c", "application-dev.yml": "{",
            ],
            [
                "application.yml": """
                port: 1\nhosts: [a, b]\nname: x\npassword: p
                ---\nspring.config.activate.on-profile: prod\nport: 2\nhosts: [c]
                ---\nspring.config.activate.on-profile: dev\nname: y
                """
            ],
            [
                "application.properties": """
                port=1\nhosts[0]=a\nhosts[1]=b\nname=x\npassword=p
                #---\nspring.config.activate.on-profile=prod\nport=2\nhosts[0]=c
                #---\nspring.config.activate.on-profile=dev\nname=y
                """
            ],
            [
                ".env": "C=c\nPORT=1\nHOSTS=a,b\nNAME=x", ".env.prod": "PORT=2\nHOSTS=${C}",
                ".env.dev": "NAME=y",
            ],
        ])
    func profiles(files: [String: String]) throws {
        var live = empty(secrets: ["password"], profiles: ["prod", "typo"])
        for (name, text) in files { _ = live.put(["/app/\(name)": text]) }
        #expect(live.files.unknownProfiles == ["typo"])
        var cached = empty(profiles: ["prod"])
        _ = cached.replace(with: live.pairs(withSecrets: false))
        for configuration in [live, cached] {
            #expect(try configuration.content("port", .int) == .int(2))
            #expect(try configuration.content("name") == .string("x"))
            #expect(try configuration.content("hosts", .stringArray) == .stringArray(["c"]))
        }
    }

    @Test("an undefined reference in a profile's file keeps the previous settings")
    func undefinedReference() throws {
        var configuration = empty(profiles: ["prod"])
        _ = configuration.put(["/app/.env": "A=1", "/app/.env.prod": "B=${A}"])
        #expect(configuration.put(["/app/.env.prod": "B=${TYPO}"]).documentErrors.count == 1)
        #expect(try configuration.content("b") == .string("1"))
    }

    @Test("a Rails profile supplies its parent directory, and its secrets stay out of the cache")
    func rails() throws {
        var live: StoredConfiguration = empty(secrets: ["password"], profiles: ["eu"])
        _ = live.put([
            "/app/settings.yml": "port: 1", "/app/settings/eu.yml": "port: 2\npassword: hidden",
            "/app/settings/test.yml": "password: hidden", "/app/sandbox.yml": "x: 1",
        ])
        #expect(try live.content("port", .int) == .int(2))
        #expect(live.files.ambiguousFiles == ["/app/sandbox.yml"])
        #expect(!live.pairs(withSecrets: false).contains { $0.value.contains("hidden".utf8) })
    }

    @Test("a reference follows a key that overrides its variable")
    func referenceToKey() throws {
        var configuration: StoredConfiguration = empty()
        _ = configuration.put(["/app/.env": "DB_HOST=a\nURL=${DB_HOST}"])
        _ = configuration.put(["/app/db/host": "b:1"])
        #expect(try configuration.content("url") == .string("b:1"))
    }

    @Test("files are opaque unless expansion is on")
    func optIn() throws {
        #expect(try StoredConfiguration(["/app/app.yaml": "port: 1"]).content("port") == nil)
    }

    @Test("a key overrides a file, and files must agree")
    func precedence() throws {
        var configuration = empty()
        _ = configuration.put(["/app/a.yaml": "x: 1\ny: 1", "/app/b.properties": "x=1\ny=2"])
        #expect(try configuration.content("x") == .string("1"))
        #expect(configuration.fault("y", .string)?.contains("/app/b.properties") == true)
        _ = configuration.put(["/app/y": "3"])
        #expect(try configuration.content("y") == .string("3"))
    }

    @Test(
        "an invalid document never replaces the valid one in the cache",
        arguments: [
            ("http", "port: 80", "port: 81\n\thost: a"), ("http", #"{"port": 80}"#, #"{"port""#),
            ("http", "port: 80", "\"port: 81"), ("http", "[1, 2]", "[1, 2"),
            ("a.env", "PORT=80", "PORT='81"),
        ])
    func cache(name: String, valid: String, broken: String) {
        var configuration = empty()
        for text in [valid, broken, broken + " "] {
            _ = configuration.put(["/app/\(name)": text])
            for withSecrets in [true, false] {
                #expect(
                    configuration.pairs(withSecrets: withSecrets).map(\.value) == [
                        Array(valid.utf8)
                    ])
            }
        }
    }
}
