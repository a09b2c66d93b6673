import Foundation
import MartletTestSupport
import MartletValidation
import Testing

@Suite("Validation limits")
struct BoundTests {
    private func repeated(_ text: String, _ count: Int) -> String {
        String(repeating: text, count: count)
    }

    /// Runs `work` on a thread with a small stack, as secondary threads may have.
    private func onSmallStack(_ work: @escaping @Sendable () -> Void) {
        let thread = Thread(block: work)
        thread.stackSize = 2 << 20
        thread.start()
        while !thread.isFinished { usleep(1_000) }
    }

    /// A schema whose validation time doubles with each of its 40 levels.
    private static var doubling: String {
        let definitions = (0..<40).map {
            let next = "{\"$ref\": \"#/$defs/a\($0 + 1)\"}"
            return "\"a\($0)\": {\"allOf\": [\(next), \(next)]}"
        }
        return
            "schema {\"$ref\": \"#/$defs/a0\", \"$defs\": {\"a40\": true, "
            + definitions.joined(separator: ", ") + "}}"
    }

    @Test("validation stops at the step limit or the size limit")
    func steps() throws {
        let text = repeated("a", 300_000)
        for (rule, value) in [
            (Self.doubling, "1"), ("pattern (a?){500}b", text),
            (
                #"schema {"items": {"allOf": [{"minimum": 1}, {"minimum": 1}, {"minimum": 1}]}}"#,
                "[\(repeated("1,", 190_000))1]"
            ), ("json", "\"\(repeated(text, 14))\""),
        ] {
            let fault = try #require(try ValidationRule(rule).check(Array(value.utf8)))
            #expect(
                fault.reason.contains("steps")
                    || fault.reason.contains("maximum for a validated value"), "\(fault)"
            )
        }
    }

    @Test("a value whose tree would be too large is rejected, unless its rule needs no tree")
    func nodes() throws {
        let list: String = "[\(repeated("1,", 200_000))1]"
        let aliases: String = "- &a [\(repeated("1,", 999))1]\n" + repeated("- *a\n", 200)
        for (rule, value) in [
            ("schema {}", list), ("yaml-schema {}", list), ("yaml-schema {}", aliases),
            ("properties", repeated("a\r", 100_001)), ("env", repeated("a=\n", 100_001)),
            ("env", "a=" + repeated("${b}", 100_001)), ("yaml", repeated("- &a\n", 100_001)),
            ("yaml-schema {}", repeated("\n", 200_001)),
        ] {
            let fault: InvalidValueError? = try ValidationRule(rule).check(Array(value.utf8))
            #expect(fault?.reason.contains("split it over several keys") == true, "\(rule)")
        }
        let largest: String = "[\(repeated("1,", 199_998))1]"
        for (rule, value) in [
            ("json", list), ("yaml", aliases), ("schema {}", largest), ("yaml-schema {}", largest),
        ] {
            #expect(try ValidationRule(rule).check(Array(value.utf8)) == nil, "\(rule)")
        }
    }

    @Test("excessive nesting is rejected with a reason, without overflowing a small stack")
    func depth() throws {
        let deep = 100_000
        let tree =
            ##"{"anyOf": [{"type": "string"}, {"allOf": [{"items": {"$ref": "#"}}, "##
            + #"{"type": "array"}]}]}"#
        let chain = (0..<500).map { "\"a\($0)\": {\"$ref\": \"#/$defs/a\($0 + 1)\"}" }.joined(
            separator: ",")
        let cases: [(String, String, String)] = [
            ("json", repeated("[", deep), "100 levels deep"),
            ("json", repeated("{\"a\":", deep), "100 levels deep"),
            ("yaml", repeated("[", deep), "deep"), ("yaml", repeated("- ", deep), "deep"),
            ("yaml", repeated("{a: ", deep), "deep"), ("yaml", repeated("? ", deep), "deep"),
            ("schema \(tree)", repeated("[", 99) + "1" + repeated("]", 99), "an array or a string"),
            ("schema \(tree)", repeated("[", 101) + repeated("]", 101), "100 levels deep"),
            (
                "schema {\"$ref\": \"#/$defs/a0\", \"$defs\": {\(chain), \"a500\": true}}", "1",
                "400 nested schemas"
            ),
        ]
        onSmallStack {
            for (rule, value, words) in cases {
                let fault = try? ValidationRule(rule).check(Array(value.utf8))
                #expect(
                    fault?.description.contains(words) == true,
                    "\(rule.prefix(100)): \(fault as Any)")
            }
        }
    }

    @Test("rules that exceed the size, nesting or instruction limit are rejected")
    func rules() {
        for (rule, words) in [
            ("one-of \(repeated("a", ValidationLimits.ruleBytes))", "bytes; the maximum is"),
            ("schema \(repeated("{\"not\":", 101))", "100 levels deep"),
            (
                "schema {\"allOf\": [\(repeated("{\"pattern\": \"a{1000}\"},", 200)) true]}",
                "instructions"
            ),
        ] {
            do throws(InvalidRuleError) {
                _ = try ValidationRule(rule)
                Issue.record("the rule was accepted: \(rule.prefix(100))")
            } catch {
                #expect(error.description.contains(words))
            }
        }
    }
}

@Suite("Validation of random rules and values")
struct FuzzTests {
    private static let pieces = [
        "{", "}", "[", "]", "\"", ":", ",", " ", "\n", "\t", "1", "-", "0.5", "1e9", "true", "null",
        "a", "é", "\\u00e9", "&a ",
        "*a", "- ", "? ", "<<", "#", "http://", "%41", "..", "10s", "\"a\"", "\"a\":", "(", ")",
        "*", "|", "\u{0}",
    ]
    private static let keywords = [
        "type", "enum", "const", "minimum", "multipleOf", "maxLength", "pattern", "format",
        "minItems", "uniqueItems", "items",
        "prefixItems", "contains", "properties", "required", "additionalProperties",
        "patternProperties", "propertyNames",
        "dependentRequired", "allOf", "anyOf", "oneOf", "not", "if", "then", "else", "$ref",
        "$defs",
    ]

    private func value(_ random: inout Seeded, _ depth: Int, isSchema: Bool) -> String {
        let names = isSchema && random.chance(80) ? Self.keywords : ["a", "b", "c"]
        let leaves = [
            "1", "0", "-2.5", "\"a\"", "\"#\"", "\"#/$defs/a\"", "\"object\"", "\"string\"",
            "\"date\"", "true", "false", "null", "[]", "{}",
        ]
        guard depth > 0, random.chance(70) else { return leaves[random.below(leaves.count)] }
        let count = random.below(4)
        if random.chance(isSchema ? 15 : 40) {
            let elements = (0..<count).map { _ in value(&random, depth - 1, isSchema: isSchema) }
            return "[\(elements.joined(separator: ", "))]"
        }
        let members = (0..<count).map { _ in
            "\"\(names[random.below(names.count)])\": \(value(&random, depth - 1, isSchema: isSchema))"
        }
        return "{\(members.joined(separator: ", "))}"
    }

    @Test(
        "random bytes are accepted or rejected with a position, as values and as rules",
        arguments: 1...3 as ClosedRange<UInt64>)
    func bytes(seed: UInt64) throws {
        var random = Seeded(seed: seed)
        let texts = [
            "json", "yaml", "integer 1..", "number ..5", "boolean", "duration", "url", "one-of a,b",
            "pattern a|b*",
            ##"schema {"items": {"$ref": "#"}, "format": "uri", "uniqueItems": true, "##
                + #""additionalProperties": {"format": "time"}}"#,
        ]
        let rules = try texts.map { text in try ValidationRule(text) }
        for _ in 0..<2_000 {
            let value =
                random.chance(10)
                ? random.bytes(random.below(20))
                : (0..<random.below(12)).flatMap { _ in
                    Array(Self.pieces[random.below(Self.pieces.count)].utf8)
                }
            for rule in rules {
                if let fault = rule.check(value) {
                    #expect(
                        !fault.reason.isEmpty && fault.position.line > 0
                            && fault.position.column > 0)
                }
            }
            let text = String(decoding: value, as: UTF8.self)
            for start in ["", "schema ", "one-of ", "pattern ", "integer ", "number "] {
                guard let rule = try? ValidationRule(start + text) else { continue }
                #expect(try ValidationRule(rule.text) == rule)
            }
        }
    }

    @Test(
        "random schemas validate random values without crashing",
        arguments: 1...3 as ClosedRange<UInt64>)
    func schemas(seed: UInt64) throws {
        var random = Seeded(seed: seed)
        var (madeCount, fitCount, faultCount) = (0, 0, 0)
        for _ in 0..<5_000 {
            let schema = value(&random, 3, isSchema: true)
            guard let rule = try? ValidationRule("schema \(schema)") else { continue }
            madeCount += 1
            for _ in 0..<5 {
                let fault = rule.check(Array(value(&random, 3, isSchema: false).utf8))
                if fault == nil { fitCount += 1 } else { faultCount += 1 }
            }
        }
        #expect(madeCount > 100 && fitCount > 100 && faultCount > 100)
    }
}
