import MartletTestSupport
import MartletValidation
import Testing

@Suite("Rule lookup by longest prefix")
struct RuleSetTests {
    private func rules(_ texts: [String: String]) throws -> RuleSet {
        RuleSet(try texts.map { (prefix: Array($0.key.utf8), value: try ValidationRule($0.value)) })
    }

    @Test("the rule with the longest matching prefix applies")
    func prefixes() throws {
        let rules = try rules([
            "/app/": "json", "/app/port": "integer", "/app/port/x": "yaml", "/b": "url",
        ])
        for (key, text) in [
            ("/app/a", "json"), ("/app/", "json"), ("/app", nil), ("/app/port", "integer"),
            ("/app/ports", "integer"), ("/app/port/y", "integer"), ("/app/port/xy", "yaml"),
            ("/app/z", "json"), ("/a", nil), ("/b", "url"), ("/c", nil), ("", nil),
        ] {
            #expect(rules.entry(for: key.utf8)?.value.text == text, "\(key)")
        }
        #expect(rules.check(Array("x".utf8), for: "/app/port".utf8) != nil)
        #expect(rules.check(Array("1".utf8), for: "/app/port".utf8) == nil)
        #expect(rules.check(Array("x".utf8), for: "/other".utf8) == nil)
    }

    @Test("rules can be set and removed without affecting a copy of the set")
    func changes() throws {
        var rules = RuleSet()
        #expect(rules.isEmpty && rules.entry(for: [1]) == nil)
        rules.set(try ValidationRule("json"), for: [])
        rules.set(try ValidationRule("yaml"), for: [1])
        let copy = rules
        rules.set(try ValidationRule("url"), for: [1])
        #expect(rules.entry(for: [1, 2])?.value.text == "url")
        rules.set(nil, for: [1])
        #expect(rules.entry(for: [1, 2])?.value.text == "json")
        rules.set(nil, for: [])
        rules.set(nil, for: [7])
        #expect(rules.isEmpty)
        #expect(copy.entry(for: [1, 2])?.value.text == "yaml")
    }

    @Test("lookup agrees with a scan of all prefixes", arguments: 1...5 as ClosedRange<UInt64>)
    func random(seed: UInt64) throws {
        var random = Seeded(seed: seed)
        let rule = try ValidationRule("json")
        func key(_ random: inout Seeded) -> [UInt8] {
            (0..<random.below(6)).map { _ in UInt8(random.below(3)) }
        }
        var rules = RuleSet()
        var prefixes: Set<[UInt8]> = []
        for _ in 0..<300 {
            let prefix = key(&random)
            let isNew = random.chance(60)
            rules.set(isNew ? rule : nil, for: prefix)
            if isNew { prefixes.insert(prefix) } else { prefixes.remove(prefix) }
            let wanted = key(&random)
            let longest = prefixes.filter { wanted.starts(with: $0) }.max { $0.count < $1.count }
            #expect(rules.entry(for: wanted)?.prefix == longest)
        }
        #expect(
            RuleSet(prefixes.map { ($0, rule) }).entries.map(\.prefix)
                == rules.entries.map(\.prefix))
    }
}
