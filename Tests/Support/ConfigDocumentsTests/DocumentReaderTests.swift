import MartletConfigDocuments
import MartletTextDecoding
import Testing

@Suite("Configuration documents")
struct DocumentReaderTests {
    private func settings(_ bytes: [UInt8], _ format: DocumentFormat) throws -> [String] {
        try DocumentReader.read(bytes, as: format).flatMap { $0.content.settings() }.map {
            "\($0.name)=\($0.value)"
        }
    }

    private func settings(_ text: String, _ format: DocumentFormat) throws -> [String] {
        try settings(Array(text.utf8), format)
    }

    @Test("the file name selects the format")
    func formats() {
        let expected: [String: DocumentFormat?] = [
            "a/application.yml": .yaml, "A.YAML": .yaml, "x.json": .json, "/.env": .env,
            "prod.env": .env, "a/.env.local": .env, ".env.json": .json, "m.properties": .properties,
            "json": nil, "a.json/port": nil, "a.json/": nil, "": nil, ".envrc": nil,
        ]
        for (name, format) in expected {
            #expect(DocumentFormat(fileName: name.utf8) == format, "\(name)")
        }
    }

    @Test(
        "a byte-order mark and line endings make no difference",
        arguments: [
            (DocumentFormat.yaml, "# 注释\na:\n  b: Grüße\nc: |-\n  x\n  y\n"),
            (.json, "{\"a\": {\"b\": \"Grüße\"},\n\"c\": \"x\\ny\"}\n"),
            (.properties, "# 注释\na.b = Grü\\\n   ße\nc: x\\ny\n"),
            (.env, "# 注释\na.b=Grüße # note\nc=\"x\ny\"\n"),
        ])
    func encodings(format: DocumentFormat, text: String) throws {
        for ending in ["\n", "\r\n", "\r"] {
            let text = text.replacing("\n", with: ending)
            for bytes in [Array(text.utf8), Array(("\u{feff}" + text).utf8)] {
                #expect(try settings(bytes, format) == ["a.b=Grüße", "c=x\ny"])
            }
        }
    }

    @Test("other encodings are errors that name the line", arguments: DocumentFormat.allCases)
    func otherEncodings(format: DocumentFormat) throws {
        let wide: [UInt8] = "a=1".utf8.flatMap { [$0, 0] }
        for (bytes, line, cause) in [
            (Array("\r\na=".utf8) + [0xfc], 2, "not UTF-8"), (wide, 1, "UTF-16"),
            ([0xff, 0xfe] + wide, 1, "UTF-16"),
        ] {
            let error = try #require(throws: DocumentError.self) { try settings(bytes, format) }
            #expect(error.line == line && error.isAboutEncoding && error.reason.contains(cause))
        }
    }

    @Test(
        "a named encoding always applies",
        arguments: [
            ("GBK", [0xd6, 0xd0] as [UInt8], "中"), ("windows-1252", [0x80], "€"),
            ("GBK", [0xc4, 0xbf, 0xc2, 0xbc], "目录"), ("ISO-8859-2", [0xb3], "ł"),
            ("ISO-8859-1", [0xfc], "ü"),
        ])
    func namedEncoding(name: String, value: [UInt8], expected: String) throws {
        let encoding = try #require(TextEncoding(named: name))
        let sections = try DocumentReader.read(
            Array("a: ".utf8) + value, as: .yaml, encoding: encoding)
        #expect(sections.first?.content.settings().map(\.value) == [expected])
    }

    @Test("an unknown encoding, and text that is not in the named one, are errors")
    func wrongEncoding() throws {
        for name in ["", "klingon", "GBK//IGNORE"] { #expect(TextEncoding(named: name) == nil) }
        let error = #expect(throws: DocumentError.self) {
            try DocumentReader.read(
                Array("a=1\nb=".utf8) + [0xd6], as: .env, encoding: TextEncoding(named: "GBK"))
        }
        #expect(error?.line == 2)
        let marked = #expect(throws: DocumentError.self) {
            try DocumentReader.read(
                Array("\u{feff}a: 1".utf8), as: .yaml, encoding: TextEncoding(named: "ISO-8859-1"))
        }
        #expect(marked?.reason.contains("byte-order mark of UTF-8") == true)
    }

    @Test("no-break spaces within values are kept")
    func noBreakSpaces() throws {
        let text = "a: 1\u{a0}kg\nb: \"\u{a0}x:\u{a0}\"\nc: |-\n  \u{a0}y"
        #expect(
            try settings(Array(text.utf8), .yaml)
                == ["a=1\u{a0}kg", "b=\u{a0}x:\u{a0}", "c=\u{a0}y"])
    }

    @Test("appsettings.json may have comments and trailing commas")
    func appSettings() throws {
        let text = #"{"a": "x//y\"/*,]", // one\#n /* two */ "b": [1, /**/ ],\#n}"#
        let sections = try DocumentReader.read(
            Array(text.utf8), as: .json, named: "appsettings.json")
        #expect(sections.first?.content.settings().map(\.value) == [#"x//y"/*,]"#, "1"])
    }

    @Test("YAML lists, nulls, merge keys and an empty last document are supported")
    func yaml() throws {
        let text =
            "---\nbase: &b {x: 1, y: 2}\nmy:\n  <<: *b\n  y: 010\nl: [a, {b: ~}]\ne: []\n---\n"
        #expect(
            try settings(text, .yaml) == [
                "base.x=1", "base.y=2", "my.x=1", "my.y=010", "l[0]=a", "l[1].b=",
            ])
        #expect(try settings("# nothing\n", .yaml) == [])
    }

    @Test(
        "properties are parsed as in Java",
        arguments: [
            ("a b", "a=b"), ("a", "a="), (" a : = b ", "a== b "), (#"a\ b\=c=d"#, "a b=c=d"),
            ("a=\"b\" # c", "a=\"b\" # c"), ("! x\\\na=1", "a=1"), ("a=1\\\n  #2", "a=1#2"),
            (#"a=b\\"#, #"a=b\"#), ("a=b\\", "a=b"), (#"a=\u4e2d\uD83D\ude00\q"#, "a=中😀q"),
            ("a=1\na=2", "a=2"), ("a=\\u00\\\n e9", "a=é"), ("a=${b}", "a=${b}"),
        ])
    func properties(text: String, expected: String) throws {
        #expect(try settings(text, .properties) == [expected])
    }

    @Test(
        "dotenv values support quotes, comments and references",
        arguments: [
            ("export A = b c  # d", "b c"), ("A=b#c", "b#c"), ("A=#b", "#b"), ("A= # b", ""),
            (#"A='${H} \n \' # x' # y"#, #"${H} \n ' # x"#), (#"A="\"\n\\\$H\q""#, "\"\n\\$H\\q"),
            ("A=${H}:$H/${U:-d}", "h:h/d"), ("A=pa$sword$", "pa$sword$"), (#"A=C:\n\"#, #"C:\n\"#),
            ("A=${E:-1}${E-2}", "1"), ("A=it's", "it's"),
        ])
    func dotenv(line: String, expected: String) throws {
        #expect(try settings("H=h\nE=\n\(line)", .env).last == "A=\(expected)")
    }

    @Test(
        "errors name the line",
        arguments: [
            (DocumentFormat.yaml, "a: 1\nb: 2\na: 3", 3, "twice"),
            (.yaml, "a: 1\n---\nb: 2", 3, "second YAML document"),
            (.yaml, "a:\n\tb: 1", 2, "tab"), (.yaml, "\nport=80", 2, "named settings"),
            (.json, "{\n// note\n}", 2, "no comments"),
            (.json, "{\"a\": [1,\n]}", 2, "trailing comma"),
            (.yaml, "a:\n\u{a0}\u{a0}b: 1", 2, "no-break"),
            (.yaml, "a:\n  b:\u{a0}1\n  c: 2", 2, "no-break"),
            (.yaml, "a:\n  b:\u{a0}1", 2, "no-break"), (.yaml, "a:\n  -\u{a0}1", 2, "no-break"),
            (.json, "{\n\"a\":\u{a0}1}", 2, "no-break"), (.toml, "a =\u{a0}1", 1, "no-break"),
            (.json, "{\"a\": 1,\n\"a\": 2}", 2, "duplicate property"),
            (.properties, "a=1\\\n C:\\users", 2, "hexadecimal"),
            (.properties, "\na=\\ud83d", 2, "surrogate"),
            (.env, "A=1\nB", 2, "NAME=value"), (.env, "A=1 \\\n  more text", 2, "NAME=value"),
            (.env, "\nA=\"1\nB=2", 2, "never closed"), (.env, "A=\"1\nB=\"2\"", 1, "line 2"),
            (.env, "A='1'2", 1, "closing quote"), (.env, "\nA=${HOME}", 2, "no earlier line"),
            (.env, "A=${B", 1, "expected ${NAME}"),
        ])
    func errors(format: DocumentFormat, text: String, line: Int, words: String) throws {
        let error = try #require(throws: DocumentError.self) { try settings(text, format) }
        #expect(error.line == line)
        #expect(error.reason.contains(words), "\(error)")
    }

    @Test("references and names cannot expand without bound")
    func bounds() throws {
        let doubling = "A=12345678\n" + String(repeating: "A=$A$A\n", count: 60)
        #expect(throws: DocumentError.self) { try settings(doubling, .env) }
        let name = String(repeating: "n", count: 100_000)
        let wide = "{\"\(name)\": [0" + String(repeating: ",0", count: 200) + "]}"
        #expect(throws: DocumentError.self) { try settings(wide, .json) }
    }
}
