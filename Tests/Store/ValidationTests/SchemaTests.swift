import Foundation
import MartletValidation
import Testing

@Suite("JSON Schema validation")
struct SchemaTests {
    private static let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appending(path: "Cases")
    static let files = (try? FileManager.default.contentsOfDirectory(atPath: directory.path)) ?? []

    /// `Reference/outcomes.py` describes the format of the case files.
    @Test(
        "schemas accept the same values as the Python package jsonschema", arguments: files.sorted()
    )
    func reference(file: String) throws {
        let text = try String(contentsOf: Self.directory.appending(path: file), encoding: .utf8)
        var rule: ValidationRule?
        var count = 0
        for line in text.split(separator: "\n") where !line.hasPrefix("#") {
            guard let sign = line.first, "+-".contains(sign) else {
                rule = try ValidationRule("schema \(line)")
                continue
            }
            let fault = try #require(rule).check(Array(line.dropFirst().utf8))
            count += 1
            #expect(
                (fault == nil) == (sign == "+"), "\(rule?.text ?? "")\n\(line)\n\(fault as Any)")
        }
        #expect(count > 50)
    }

    static let wrongValues: [(schema: String, value: String, words: String)] = [
        (
            #"{"properties": {"ports": {"items": {"properties": {"no": {"maximum": 9}}}}}}"#,
            "{\"ports\": [{},\n  {\"no\": 10}]}",
            "ports[1].no (line 2, column 10): 10 is greater than the maximum, 9"
        ),
        (#"{"type": "object"}"#, "[]", "expected an object, found an array"),
        (
            #"{"type": ["integer", "null"]}"#, "1.5",
            "expected an integer or null, found a number"
        ),
        (#"{"required": ["a"]}"#, "{}", "the property \"a\" is missing"),
        (
            #"{"properties": {"port": {}}, "additionalProperties": false}"#, #"{"prot": 1}"#,
            "prot (line 1, column 10): this property is not allowed; write \"port\""
        ),
        (
            #"{"enum": ["red", "green", null, 3]}"#, #""blue""#,
            #"expected "red", "green", null or 3"#
        ),
        (
            #"{"oneOf": [{"required": ["a"]}, {"required": ["b"]}]}"#, "{}",
            #"none of 2 alternatives matches; the closest: the property "a" is missing"#
        ),
        (#"{"multipleOf": 0.5}"#, "0.7", "0.7 is not a multiple of 0.5"),
        (#"{"minLength": 2}"#, #""ä""#, "expected at least 2 characters, found 1"),
        (#"{"maxItems": 1}"#, "[1, 2]", "expected at most 1 element, found 2"),
        (#"{"minProperties": 2}"#, "{}", "expected at least 2 properties, found 0"),
        (#"{"format": "date"}"#, #""soon""#, "expected a date such as 2024-12-31"),
        (
            #"{"pattern": "^v"}"#, #""secret""#, "the string does not match the pattern ^v"
        ),
        (
            #"{"uniqueItems": true}"#, "[1, 2, 1.0]",
            "[2] (line 1, column 8): this element duplicates element [0]; remove one of them"
        ),
        (
            #"{"propertyNames": {"pattern": "^[a-z]+$"}}"#, #"{"a b.c": 1}"#,
            #"["a b.c"] (line 1, column 11): invalid property name: the string does not match the "#
                + "pattern ^[a-z]+$"
        ),
        // If no alternative matches, the error is that of the most likely intended one.
        (
            #"{"anyOf": [{"type": "string"}, {"type": "null"}]}"#, "1",
            "expected a string or null, found a number"
        ),
        (
            #"{"anyOf": [{"type": "string"}, {"properties": {"port": {"type": "integer"}}}]}"#,
            #"{"port": "80"}"#,
            "port (line 1, column 10): expected an integer, found a string"
        ),
        (
            #"{"oneOf": [{"properties": {"kind": {"const": "a"}}}, "#
                + #"{"properties": {"kind": {"const": "b"}, "port": {"type": "integer"}}}]}"#,
            #"{"kind": "b", "port": "80"}"#,
            "port (line 1, column 23): expected an integer, found a string"
        ),
        (
            #"{"oneOf": [{"minimum": 1}, {"maximum": 9}]}"#, "5",
            "the value matches 2 alternatives, but must match only one (oneOf)"
        ),
        (
            #"{"properties": {"a": {}}}"#, "{\"a\": 1,\n \"a\": 2}",
            "a (line 2, column 6): duplicate property; remove one of them"
        ),
    ]

    @Test("an invalid value's error has the position and the reason", arguments: wrongValues)
    func faults(schema: String, value: String, words: String) throws {
        let fault = try ValidationRule("schema \(schema)").check(Array(value.utf8))
        #expect(fault?.description == words)
    }

    static let wrongSchemas: [(schema: String, words: String)] = [
        (
            #"{"requierd": ["a"]}"#,
            #"requierd (line 1, column 21): "requierd" is not a keyword; write required"#
        ),
        (#"{"dependencies": {}}"#, "draft 2020-12 has no dependencies; write dependentRequired"),
        (
            #"{"$schema": "http://json-schema.org/draft-04/schema#", "const": 1}"#,
            "draft 4 has no const; set $schema to"
        ),
        (
            #"{"$schema": "http://json-schema.org/draft-07/schema#", "requierd": []}"#,
            "write required"
        ),
        (
            #"{"$schema": "http://json-schema.org/draft-07/schema#", "nullable": true}"#,
            "nullable is not supported"
        ),
        (
            #"{"$schema": "http://json-schema.org/draft-07/schema#", "format": "idn-email"}"#,
            "is not supported"
        ),
        (#"{"min": 1}"#, "min is not supported; write minimum"),
        (#"{"zzzzzzzzz": 1}"#, "remove it, or prefix it with x-"),
        (#"{"$ref": "other.json"}"#, "must point into this schema"),
        (##"{"$ref": "#/$defs/a"}"##, "does not point to a schema"),
        (##"{"$ref": "#/title", "title": "a"}"##, "does not point to a schema"),
        (##"{"$ref": "#"}"##, "infinite recursion"),
        (
            ##"{"properties": {"a": {"allOf": [{"not": {"$ref": "#/properties/a"}}]}}}"##,
            "infinite recursion"
        ),
        (
            ##"{"$defs": {"a": {"$ref": "#/$defs/b"}, "b": {"anyOf": [{"$ref": "#/$defs/a"}]}}}"##,
            "infinite recursion"
        ),
        (#"{"$schema": "http://json-schema.org/draft-03/schema#"}"#, "must name draft 4, 6, 7"),
        (#"{"items": [{}]}"#, "prefixItems"),
        (#"{"type": "int"}"#, "the type must be object, array"),
        (#"{"type": 1}"#, "expected a string"),
        (#"{"minLength": -1}"#, "expected a non-negative integer"),
        (#"{"minimum": "1"}"#, "expected a number"),
        (#"{"multipleOf": 0}"#, "a positive number"),
        (#"{"multipleOf": 1.0000000000000000001}"#, "at most 18 digits"),
        (#"{"pattern": "a("}"#, "missing closing )"),
        (#"{"pattern": "(a)\\1"}"#, "backreference"),
        (#"{"patternProperties": {"[": {}}}"#, "missing closing ]"),
        (#"{"format": "int32"}"#, "the format \"int32\" is not supported"),
        (#"{"then": {}}"#, "then has no effect without if"),
        (#"{"minContains": 1}"#, "minContains has no effect without contains"),
        (#"{"anyOf": []}"#, "expected at least one schema"),
        (#"{"properties": {"a": 1}}"#, "expected a schema"),
        ("[]", "expected a schema"),
        ("{", "line 1, column 9"),
    ]

    @Test(
        "a schema that cannot be enforced exactly is rejected with the cause",
        arguments: wrongSchemas)
    func refusals(schema: String, words: String) {
        do throws(InvalidRuleError) {
            _ = try ValidationRule("schema \(schema)")
            Issue.record("the schema was accepted: \(schema)")
        } catch {
            #expect(error.description.contains(words))
        }
    }
}
