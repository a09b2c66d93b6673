import MartletValidation
import Testing

@Suite("Validation rule types and their syntax")
struct RuleTests {
    static let values: [(rule: String, fitting: [String], others: [(String, String)])] = [
        // Each case has a rule, valid values, and invalid values with a fragment of the error.
        (
            "json", ["{}", " [1, \"a\"]\n", "null", "1e3"],
            [
                ("", "found the end of the input"), ("{\"a\": }", "line 1, column 7"),
                ("a", "expected a value, found a"),
                ("1 2", "unexpected text after the value"),
                ("{\"a\": 1, \"a\": 2}", "duplicate property"),
            ]
        ),
        (
            "yaml",
            [
                "a: 1\nb: [2]\n", "", "a", "--- 1\n--- 2\n", "a: &x 1\nb: *x", "{a: 1}",
                "- <<: 1\n  <<: 2",
            ],
            [
                ("a: 1\n\tb: 2", "tab"), ("a: b: c", "quotes"),
                ("a: 1\na: 2", "line 2, column 1: duplicate key \"a\" in this mapping"),
                ("a: *x", "define &x before it"), ("&x [*x]", "&x"),
                ("[1", "a comma or a bracket is missing"),
                ("a: 1\n- b", "line 2"), ("\"a", "quotation mark"), ("--- &x 1\n--- *x", "&x"),
                ("a: \u{1}", "invalid YAML"),
            ]
        ),
        (
            "integer", ["0", "-3", "9223372036854775807", "-9223372036854775808"],
            [
                ("", "empty"), ("1.5", "column 2: expected an integer with digits only"),
                ("1e3", "digits only"), ("+1", "digits only"), ("-", "digits only"),
                ("--1", "digits only"), ("010", "leading zeros"),
                ("9223372036854775808", "64-bit integer"), ("5\n", "a trailing newline"),
                (" 5", "leading whitespace"), ("5 ", "trailing whitespace"),
                ("٣", "digits only"),
            ]
        ),
        (
            "integer 1..10", ["1", "10"],
            [
                ("0", "0 is less than the minimum, 1"),
                ("11", "11 is greater than the maximum, 10"),
            ]
        ),
        ("integer 5..", ["5", "99"], [("4", "minimum, 5")]),
        ("integer ..-5", ["-5"], [("-4", "maximum, -5")]),
        (
            "number", ["1", "-0.5", "1e6", "0.10"],
            [
                (".5", "such as 10, -0.5 or 1e6"), ("1e999", "too large"), ("NaN", "such as 10"),
                ("1,5", "column 2"), ("0x10", "column 2"),
            ]
        ),
        (
            "number 0..0.3", ["0", "0.3", "3e-1", "0.300"],
            [("0.30000000000000000001", "0.3"), ("-1e-9", "minimum, 0")]
        ),
        (
            "boolean", ["true", "false"],
            [
                ("True", "write true"), ("no", "write false"), ("1", "write true"),
                ("x", "expected true or false"), ("true\n", "trailing newline"),
            ]
        ),
        (
            "duration", ["1s", "500ms", "1h30m", "1.5h", "0", "-2s", "10µs", "100ns"],
            [
                ("30", "write 30s if it means seconds"), ("1d", "with the units"),
                ("1 s", "with the units"), ("s", "with the units"), ("", "empty"),
                ("300000000h", "with the units"),
            ]
        ),
        (
            "url",
            [
                "https://example.com", "http://a:80/b?c=d#e", "postgres://u:p%40w@db:5432/x",
                "file:///etc/hosts", "http://[::1]:2379", "unix:///run/x.sock",
            ],
            [
                ("example.com", "https://"), ("localhost:80", "https://"), ("http:/a", "https://"),
                ("http://", "no host"), ("https:///a", "no host"),
                ("http://a b", "column 9: a space must be encoded as %20"),
                ("http://a:99999", "port"),
                ("http://a:b/", "port"), ("http://[::1", "IPv6"), ("http://a/%z", "hexadecimal"),
                ("http://é", "xn--"), ("http://a/[b]", "%5B"), ("http://a@b@c", "%40"),
                ("http://a/#b#c", "%23"), ("http://a\n", "trailing newline"),
                ("redis://:6379", "no host"),
            ]
        ),
        (
            "one-of red,green", ["red", "green"],
            [
                ("blue", "not one of the allowed values: red or green"),
                ("Red", "not one of the allowed"),
                ("", "not one of the allowed"), ("red\n", "trailing newline"),
            ]
        ),
        (#"one-of ["a,b", "", " c"]"#, ["a,b", "", " c"], [("a", "a,b, the empty string or  c")]),
        ("one-of é", ["é"], [("e\u{301}", "not one of the allowed")]),
        (
            "pattern ^v[0-9]+$", ["v1"],
            [("1", "does not match the pattern ^v[0-9]+$"), ("v1\n", "trailing newline")]
        ),
        ("pattern a b", ["xa bx"], [("ab", "pattern a b")]),
        ("schema {\"type\": \"integer\"}", ["1"], [("\"1\"", "expected an integer")]),
        ("schema true", ["1"], [("{", "line 1, column 2")]),
    ]

    @Test(
        "each rule type accepts valid values and explains why it rejects others", arguments: values)
    func check(text: String, fitting: [String], others: [(String, String)]) throws {
        let rule = try ValidationRule(text)
        for value in fitting {
            let fault = rule.check(Array(value.utf8))
            #expect(fault == nil, "\(text): \(value)")
        }
        for (value, words) in others {
            let fault = try #require(rule.check(Array(value.utf8)), "\(text): \(value)")
            #expect(fault.description.contains(words), "\(text): \(value)")
        }
        // The stored text parses to the same rule, even with a trailing newline.
        #expect(try ValidationRule(rule.text) == rule && ValidationRule(rule.text + "\n") == rule)
    }

    static let wrongRules: [(text: String, words: String)] = [
        ("", "the rule is empty; write json, yaml"),
        ("int", "unknown rule type \"int\"; write integer"),
        ("jsn", "write json"), ("enum a,b", "write one-of"), ("qqqqqqqq", "json, yaml, integer"),
        ("json {}", "line 1, column 6: json takes no argument"),
        ("integer 5", "column 9: expected a range such as 1..10"),
        ("integer ..", "such as 1..10"), ("integer 10..1", "put the lower bound first"),
        ("integer 1..x", "column 12: a bound must be a 64-bit integer"),
        ("integer 1..1.5", "64-bit integer"),
        ("number a..", "a bound must be a number, such as"), ("one-of", "a value is missing"),
        ("one-of a,,b", "column 10: a value is missing"), ("one-of []", "at least one string"),
        ("one-of [1]", "column 9: expected a string"),
        ("pattern", "expected a regular expression"),
        ("pattern a)", "unmatched )"), ("schema", "expected a JSON Schema"),
        ("schema\n{\"type\":\n \"x\"}", "type (line 3, column 2): the type must be"),
    ]

    @Test("an invalid rule's error has the position and the remedy", arguments: wrongRules)
    func slips(text: String, words: String) {
        do throws(InvalidRuleError) {
            _ = try ValidationRule(text)
            Issue.record("the rule was accepted: \(text)")
        } catch {
            #expect(error.description.contains(words))
        }
    }

    @Test("escaped whitespace at the ends of a pattern is preserved")
    func spaces() throws {
        let rule = try ValidationRule(#"pattern \x{20}a\x{a}"#)
        for rule in [rule, try ValidationRule(rule.text)] {
            #expect(rule.check(Array("- a\n-".utf8)) == nil)
            #expect(rule.check(Array("-a-".utf8)) != nil)
        }
        #expect(try ValidationRule("pattern a\n") == ValidationRule("pattern a"))
    }
}
