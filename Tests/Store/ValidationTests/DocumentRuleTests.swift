import MartletValidation
import Testing

@Suite("Validation rules of cluster version 6")
struct DocumentRuleTests {
    private static let draft7: String = #""$schema": "http://json-schema.org/draft-07/schema#""#

    private func fault(_ rule: String, _ value: String) throws -> String? {
        try ValidationRule(rule).check(Array(value.utf8))?.description
    }

    @Test(
        "every kind of rule keeps its text",
        arguments: [
            "env", "properties", "yaml-schema {}", "exact json", "exact schema {}",
            "schema {\(draft7)}", #"schema {"unevaluatedItems": true}"#,
            #"schema {"pattern": "(?=a)"}"#, #"schema {"format": "iri"}"#,
            #"schema {"markdownDescription": ""}"#, #"schema {"items": {"$id": "a"}}"#,
            ##"schema {"x-a": {}, "$ref": "#/x-a"}"##, #"schema {"items": {"$ref": ""}}"#,
            ##"schema {"$anchor": "a", "items": {"$ref": "#a"}}"##,
            #"schema {"$schema": "https://json-schema.org/draft/2020-12/schema", "note": 1}"#,
        ])
    func roundTrip(text: String) throws {
        let rule = try ValidationRule(text)
        #expect(rule.text == text)
    }

    @Test("a schema has lookaround, unlike a pattern rule, and takes no YAML")
    func dialects() throws {
        let schema = ##"schema {"$id": "a", "format": "regex", "items": {"$ref": "a#"}, "x-a": 1}"##
        #expect(try fault(schema, #""(?=a)""#) == nil)
        #expect(try fault("schema {}", "a: 1") != nil)
        #expect(throws: InvalidRuleError.self) { try ValidationRule("pattern (?=a)") }
    }

    @Test("an exact rule applies only to its key, and other keys use a shorter prefix's rule")
    func exact() throws {
        let texts = ["c/": "json", "c/port": "exact integer", "c/ports": "exact url"]
        let rules = RuleSet(try texts.map { (Array($0.key.utf8), try ValidationRule($0.value)) })
        let keys = ["c/port", "c/portal", "c/ports", "c/ports/1", "d"]
        #expect(
            keys.map { rules.rule(for: $0.utf8)?.value.text } == [
                "exact integer", "json", "exact url", "json", nil,
            ])
    }

    @Test("keywords and formats without effect produce warnings")
    func warnings() throws {
        let rule = try ValidationRule(
            ##"schema {\##(Self.draft7), "hint": 1, "format": "port", "items": {"$ref": "#", "type": "null"}}"##
        )
        #expect(
            rule.warnings == [
                #"hint: "hint" is not a keyword, and has no effect"#,
                #"format: draft 7 has no format "port", so it is not checked"#,
                "items.type: draft 7 ignores type next to $ref",
            ])
    }

    @Test(
        "YAML scalars have the types of the core schema",
        arguments: [
            ("on", #""on""#), ("~", "null"), ("True", "true"), ("'1'", #""1""#), ("010", "10"),
            ("0x1F", "31"), ("0o17", "15"), ("+.5", "0.5"), ("-1.e2", "-100"), ("1_0", #""1_0""#),
            ("!!str 1", #""1""#), ("!!int '1'", "1"), ("!Ref 1", #""1""#), (".", #"".""#),
            ("1.2.3", #""1.2.3""#), ("2026-01-01", #""2026-01-01""#), ("1e", #""1e""#),
            ("{<<: {a: 1, b: 1}, b: 2, 3: x}", #"{"a": 1, "b": 2, "3": "x"}"#),
        ])
    func scalars(yaml: String, json: String) throws {
        #expect(try fault(#"yaml-schema {"const": {"v": \#(json)}}"#, "v: \(yaml)") == nil)
    }

    private static let ports: String =
        #"yaml-schema {"type": "object", "additionalProperties": false, "properties": "#
        + #"{"ports": {"items": {"maximum": 9}}}}"#

    @Test(
        "a rejected document's error names the line",
        arguments: [
            (
                ports, "\u{feff}# é\r\nports:\r\n  - 1\r\n  - 10\r\n",
                "ports[1] (line 4, column 5): 10 is"
            ),
            (ports, "ports: []\n---\nprots:\n  - 1\n", "prots (line 3, column 1): this property"),
            (ports, "ports: []\nports: []", "line 2: a key appears twice"),
            (ports, "\nports: [.inf]", "line 2: JSON Schema cannot represent this number"),
            (ports, "ports: [", "line 1: "), (ports, "# empty", "expected an object, found null"),
            ("properties", "a=1\nb=\\u12", "line 2: \\u needs four"),
            ("properties", "a=1\n\na 2", "line 3: this name is already set in line 1"),
            ("env", "A", "line 1: expected NAME=value"),
        ])
    func rejections(rule: String, value: String, start: String) throws {
        let fault = try #require(try fault(rule, value))
        #expect(fault.hasPrefix(start), "\(fault)")
    }

    @Test("the yaml rule refuses the no-break spaces that programs refuse")
    func noBreakSpaces() throws {
        #expect(try fault("yaml", "db:\n\u{a0}\u{a0}port: 1\n")?.contains("no-break") == true)
        #expect(try fault("yaml", "a: Prix\u{a0}:\u{a0}10\u{a0}EUR\n") == nil)
    }

    @Test("a .env file may refer to the application's environment")
    func references() throws { #expect(try fault("env", "A=${HOME}/a\n") == nil) }

    @Test("a schema's pattern may have any number of groups")
    func groups() throws {
        let rule = #"schema {"pattern": "^\#(String(repeating: "(a)", count: 101))$"}"#
        #expect(try fault(rule, "\"\(String(repeating: "a", count: 101))\"") == nil)
        #expect(try fault(rule, #""a""#) != nil)
    }

    @Test("lookaround in a pattern is subject to the step limit")
    func lookaround() throws {
        let value = "\"" + String(repeating: "a", count: 50_000) + "\""
        #expect(try fault(#"schema {"pattern": "(?=(?=a*b)a)"}"#, value)?.contains("steps") == true)
    }
}
