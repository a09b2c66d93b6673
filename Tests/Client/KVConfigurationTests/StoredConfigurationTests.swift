import Configuration
import FoundationEssentials
import KVClient
import Testing

@testable import KVConfiguration

extension StoredConfiguration {
    /// A configuration under `/app/` with these values.
    init(_ values: KeyValuePairs<String, String>, secrets: [String] = []) {
        self.init(providerName: "test", prefix: "/app/", secrets: SecretNames(secrets))
        _ = put(values)
    }

    mutating func put(_ values: KeyValuePairs<String, String>) -> UpdateResult {
        apply(
            values.map { key, value in
                var event = Etcd.Event()
                event.kv.key = Data(key.utf8)
                event.kv.value = Data(value.utf8)
                return event
            })
    }

    func pairs(withSecrets: Bool) -> [(key: String, value: [UInt8])] {
        cacheEntries(withSecrets: withSecrets).map { ($0.pair.key, $0.pair.value) }
    }

    func content(_ key: String, _ type: ConfigType = .string) throws -> ConfigContent? {
        try value(forKey: AbsoluteConfigKey(ConfigKey(key)), type: type).value?.content
    }

    func isSecret(_ key: String) throws -> Bool? {
        try value(forKey: AbsoluteConfigKey(ConfigKey(key)), type: .string).value?.isSecret
    }

    /// The error message from reading a value; nil if the read succeeds.
    func fault(_ key: String, _ type: ConfigType) -> String? {
        do {
            _ = try content(key, type)
            return nil
        } catch {
            return "\(error)"
        }
    }
}

@Suite("Stored configuration") struct StoredConfigurationTests {
    @Test("a setting's name maps to a key path under the prefix")
    func names() throws {
        let configuration = StoredConfiguration([
            "/app/http/port": "80", "/app/name": "shop", "/other/name": "bank",
        ])
        #expect(try configuration.content("http.port") == .string("80"))
        #expect(try configuration.content("http.port", .int) == .int(80))
        #expect(try configuration.content("name") == .string("shop"))
        #expect(try configuration.content("http") == nil)
        #expect(try configuration.content("http.port.x") == nil)
        let result = try configuration.value(forKey: ["http", "port"], type: .int)
        #expect(result.encodedKey == "/app/http/port")
    }

    @Test(
        "a string is converted to the requested type",
        arguments: [
            (" 42\n", .int, .int(42)), ("1e3", .int, .int(1_000)), ("-0.5", .double, .double(-0.5)),
            ("True", .bool, .bool(true)), ("off", .bool, .bool(false)), ("0", .bool, .bool(false)),
            (" as is\n", .string, .string(" as is\n")), ("a\n", .bytes, .bytes([0x61, 0x0a])),
            ("a, b,c", .stringArray, .stringArray(["a", "b", "c"])),
            (#"["a, b", "\ud83d\ude00"]"#, .stringArray, .stringArray(["a, b", "😀"])),
            ("- a\n- b\n", .stringArray, .stringArray(["a", "b"])),
            ("[]", .intArray, .intArray([])), ("", .stringArray, .stringArray([])),
            ("-1, 2", .intArray, .intArray([-1, 2])),
            ("[0.5, 2]", .doubleArray, .doubleArray([0.5, 2])),
            ("yes,no", .boolArray, .boolArray([true, false])),
            ("YQ==,Yg==", .byteChunkArray, .byteChunkArray([[0x61], [0x62]])),
            ("http://a:1,http://b:2", .stringArray, .stringArray(["http://a:1", "http://b:2"])),
        ] as [(String, ConfigType, ConfigContent)])
    func types(text: String, type: ConfigType, content: ConfigContent) throws {
        #expect(try StoredConfiguration(["/app/x": text]).content("x", type) == content)
    }

    @Test(
        "a conversion error names the key, the expected type and the value",
        arguments: [
            ("eighty", .int, #"/app/x: expected an integer, but found "eighty""#),
            ("1.5", .int, #"/app/x: expected an integer, but found "1.5""#),
            ("", .double, #"/app/x: expected a number, but found """#),
            ("maybe", .bool, #"/app/x: expected true or false, but found "maybe""#),
            (
                "1, b", .intArray,
                #"/app/x: expected a list of integers, but found "b""#
            ),
            (
                "[a, b", .stringArray,
                #"/app/x: expected a list; write it as ["a", "b"] or as a, b"#
            ),
            (
                "[[a]]", .stringArray,
                "/app/x: expected a list of scalars, but the list contains lists, maps or null"
            ),
        ] as [(String, ConfigType, String)])
    func faults(text: String, type: ConfigType, fault: String) {
        #expect(StoredConfiguration(["/app/x": text]).fault("x", type) == fault)
    }

    @Test("a value that is not UTF-8 can be read as bytes but not as a string")
    func binary() throws {
        var configuration = StoredConfiguration([:])
        _ = configuration.replace(with: [(key: "/app/x", value: [0xff, 0x3a, 0x20])])
        #expect(try configuration.content("x", .bytes) == .bytes([0xff, 0x3a, 0x20]))
        #expect(
            configuration.fault("x", .string)
                == "/app/x: expected a string, but the value is not UTF-8")
    }

    // MARK: - Documents

    @Test(
        "a document supplies the settings below its key",
        arguments: [
            #"{"port": 80, "tls": {"on": true, "names": ["a", "b"]}, "none": null, "a.b": "c"}"#,
            "port: 80\ntls:\n  on: true\n  names:\n  - a\n  - b\nnone:\na.b: c\n",
        ])
    func documents(text: String) throws {
        let configuration = StoredConfiguration(["/app/http": text])
        #expect(try configuration.content("http.port", .int) == .int(80))
        #expect(try configuration.content("http.tls.on", .bool) == .bool(true))
        #expect(
            try configuration.content("http.tls.names", .stringArray) == .stringArray(["a", "b"]))
        #expect(try configuration.content("http.a.b") == .string("c"))
        for absent in ["http.tls", "http.none", "http.port.x", "http.x", "port"] {
            #expect(try configuration.content(absent) == nil)
        }
        #expect(try configuration.content("http") == .string(text))
        #expect(
            configuration.fault("http.tls.names", .int)
                == "tls.names in /app/http: expected a scalar, but the value is a list")
    }

    @Test("the longest key takes precedence, and the prefix itself can hold a document")
    func precedence() throws {
        let configuration = StoredConfiguration([
            "/app/": #"{"http": {"port": 1, "host": "a", "path": "/"}, "name": "x"}"#,
            "/app/http": "port: 2\nhost: b", "/app/http/port": "3",
        ])
        #expect(try configuration.content("http.port") == .string("3"))
        #expect(try configuration.content("http.host") == .string("b"))
        #expect(try configuration.content("http.path") == .string("/"))
        #expect(try configuration.content("name") == .string("x"))
    }

    @Test("an invalid document reports the line, and a previous valid version stays in use")
    func brokenDocuments() throws {
        let broken = "port: 80\n\thost: a\n"
        var configuration = StoredConfiguration(["/app/http": broken])
        let fault = try #require(configuration.fault("http.port", .int))
        #expect(fault.hasPrefix("/app/http: invalid document: cannot parse line 2: "))

        #expect(configuration.put(["/app/http": "port: 81"]).documentErrors.isEmpty)
        let taken = configuration.put(["/app/http": broken])
        #expect(taken.documentErrors.count == 1)
        #expect(
            taken.documentErrors.first?.description.hasSuffix("the previous version stays in use")
                == true)
        #expect(try configuration.content("http.port", .int) == .int(81))
        #expect(configuration.put(["/app/http": broken]).documentErrors.isEmpty)

        #expect(configuration.put(["/app/http": "port 82"]).documentErrors.count == 1)
        #expect(try configuration.content("http.port", .int) == .int(81))
    }

    @Test(
        "strings that only resemble documents are read as plain strings",
        arguments: [
            "http://a:80/", "a, b", "-1", "--flag", "12:30",
            "-----BEGIN CERTIFICATE-----\nAA:\n-----END-----",
            "{name} says: hi", "x: y: z",
        ])
    func plainTexts(text: String) throws {
        var configuration = StoredConfiguration(["/app/x": text])
        #expect(try configuration.content("x") == .string(text))
        #expect(configuration.put(["/app/x": text]).documentErrors.isEmpty)
    }

    @Test("a document may use anchors and merge keys")
    func mergeKeys() throws {
        let configuration = StoredConfiguration(["/app/x": "a: &a {p: 1, q: 2}\nb: {q: 3, <<: *a}"])
        #expect(try configuration.content("x.b.p", .int) == .int(1))
        #expect(try configuration.content("x.b.q", .int) == .int(3))
    }

    @Test("a document that is nested too deeply is rejected")
    func depth() {
        let deep = String(repeating: #"{"a":"#, count: 40) + "1" + String(repeating: "}", count: 40)
        let fault = StoredConfiguration(["/app/x": deep]).fault("x.a", .int)
        #expect(fault?.hasSuffix("lists and maps are nested more than 32 levels deep") == true)
    }

    // MARK: - Secrets

    @Test("a secret name covers the settings below it and the documents that contain it")
    func secrets() throws {
        let configuration = StoredConfiguration(
            [
                "/app/db/password": "p", "/app/db/host": "h", "/app/keys/a/b": "k",
                "/app/mail": "user: u\npassword: q",
                "/app/dbx": "x",
            ], secrets: ["db.password", "/keys", "mail.password"])
        #expect(try configuration.isSecret("db.password") == true)
        #expect(try configuration.isSecret("db.host") == false)
        #expect(try configuration.isSecret("keys.a.b") == true)
        #expect(try configuration.isSecret("mail.password") == true)
        #expect(try configuration.isSecret("mail.user") == false)
        #expect(try configuration.isSecret("mail") == true)
        #expect(try configuration.isSecret("dbx") == false)
        #expect(
            configuration.fault("db.password", .int)
                == "/app/db/password: expected an integer, but found a different secret value"
        )
        #expect("\(configuration)" == "test[5 keys]")
        #expect(try StoredConfiguration(["/app/x": "1"], secrets: [""]).isSecret("x") == true)
    }

    @Test("a parse error does not quote the document")
    func faultWithoutText() throws {
        var configuration = StoredConfiguration(["/app/db": "password: *hidden"])
        #expect(configuration.fault("db.password", .string)?.contains("hidden") == false)
        _ = configuration.put(["/app/db": "password: x"])
        let slips = configuration.put(["/app/db": "password: *hidden"]).documentErrors
        #expect(slips.count == 1 && !"\(slips)".contains("hidden"))
    }

    @Test("the cache omits secret keys and secret parts of documents unless secrets are enabled")
    func pairs() throws {
        let configuration = StoredConfiguration(
            [
                "/app/mail": "user: u\npassword: q\nhosts: [a, b]", "/app/key": "k",
                "/app/name": "n",
                "/app/broken": "a: 1\n\tpassword: q",
            ], secrets: ["mail.password", "key", "broken.password"])
        #expect(
            configuration.pairs(withSecrets: true).map(\.key) == [
                "/app/broken", "/app/key", "/app/mail", "/app/name",
            ])
        let kept = configuration.pairs(withSecrets: false)
        #expect(kept.map(\.key) == ["/app/mail", "/app/name"])
        #expect(
            String(decoding: kept[0].value, as: UTF8.self) == #"{"hosts":["a","b"],"user":"u"}"#)
    }
}
