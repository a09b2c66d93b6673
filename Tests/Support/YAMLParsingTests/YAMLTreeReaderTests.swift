import Foundation
import MartletTestSupport
import MartletYAMLParsing
import Testing

@Suite("The YAML tree reader") struct YAMLTreeReaderTests {
    private func read(
        _ text: String, maxDepth: Int = 32, mode: YAMLTreeReader.Mode = .resolveAliases
    ) throws(YAMLError) -> YAMLNode? {
        var reader = YAMLTreeReader(Array(text.utf8), maxDepth: maxDepth, mode: mode)
        let root = try reader.nextDocument()
        try reader.expectEndOfText()
        return root
    }

    private func canonical(_ node: YAMLNode) -> String {
        switch node.content {
        case .scalar(let text, _, _): return node.isNull ? "null" : "'\(text)'"
        case .sequence(let elements): return "[\(elements.map(canonical).joined(separator: ","))]"
        case .mapping(let entries):
            let pairs = Dictionary(entries.map { (canonical($0.key), canonical($0.value)) }) { $1 }
            return "{\(pairs.map { "\($0):\($1)" }.sorted().joined(separator: ","))}"
        }
    }

    private func elements(_ node: YAMLNode?) -> [YAMLNode] {
        if case .sequence(let elements)? = node?.content { elements } else { [] }
    }

    @Test("anchors and merge keys give PyYAML's results")
    func reference() throws {
        let file = Repository.url("Tests/Support/YAMLParsingTests/Reference/cases.jsonl")
        let lines = Array(try Data(contentsOf: file)).split(separator: 0x0a)
        #expect(lines.count >= 100)
        for line in lines {
            let pair = elements(try YAMLNode.parseJSON(Array(line), maxDepth: 64))
            let text = try #require(pair.first?.text)
            #expect(try read(text).map(canonical) == canonical(pair[1]), "\(text)")
        }
    }

    @Test(
        "errors have a cause and a line",
        arguments: [
            ("a: 1\nb: *x", .undefinedAlias("x"), 2), ("&x [*x]", .undefinedAlias("x"), 1),
            ("a\n--- b", .secondDocument, 2), ("[[[\n[]]]]", .tooDeep(limit: 3), 2),
            ("- &a [[x]]\n- *a\n- [*a]", .tooDeep(limit: 3), 3),
            (
                "a:\n\tb: c",
                .syntax("found character that cannot start any token", isTabIndented: true), 2
            ),
            ("a:\n \u{1}", .encoding("control characters are not allowed"), 2),
        ] as [(String, YAMLError.Kind, Int)])
    func errors(text: String, kind: YAMLError.Kind, line: Int) {
        let error = #expect(throws: YAMLError.self) { try read(text, maxDepth: 3) }
        #expect(error?.kind == kind)
        #expect(error?.line == line)
    }

    @Test(
        "exponential aliasing is rejected, and validation does not expand it",
        arguments: ["[@, @, @, @]", "{<<: [@, @, @, @]}"])
    func billionLaughs(level: String) throws {
        let levels = (1...25).map { "- &n\($0) " + level.replacing("@", with: "*n\($0 - 1)") }
        let text = "- &n0 {a: b}\n" + levels.joined(separator: "\n")
        let error = #expect(throws: YAMLError.self) { try read(text) }
        #expect(error?.kind == .excessiveAliasing)
        #expect(try read(text, mode: .validate) != nil)
    }

    @Test("long scalars count towards the expansion limit")
    func longScalars() {
        let text =
            "- &a " + String(repeating: "x", count: 64_000)
            + String(repeating: "\n- *a", count: 1_001)
        let error = #expect(throws: YAMLError.self) { try read(text) }
        #expect(error?.kind == .excessiveAliasing)
    }

    @Test("a chain of merges adds no depth, and << without a mapping is an ordinary key")
    func merges() throws {
        let chain = "- &n0 {a: b}\n" + (1...50).map { "- &n\($0) {<<: [*n\($0 - 1)]}\n" }.joined()
        #expect(elements(try read(chain)).last.map(canonical) == "{'a':'b'}")
        #expect(try read("<<: x").map(canonical) == "{'<<':'x'}")
    }

    @Test("every repeated merge key applies, and the first mapping of a list takes precedence")
    func precedence() throws {
        #expect(try read("{<<: {a: 1, b: 1}, <<: {b: 2}}").map(canonical) == "{'a':'1','b':'2'}")
        #expect(try read("<<: [&a {k: 1}, {k: 2}, *a]").map(canonical) == "{'k':'1'}")
    }

    @Test("a text without a document has no root", arguments: ["", "# comment\n"])
    func empty(text: String) throws { #expect(try read(text) == nil) }

    @Test("JSON keeps lines, number literals and surrogate pairs")
    func json() throws {
        let root = try YAMLNode.parseJSON(
            Array("[1.50,\n[\nnull],\n\"\\ud83d\\ude00\"]".utf8), maxDepth: 2)
        #expect(canonical(root) == "['1.50',[null],'😀']")
        #expect(elements(root).map(\.line) == [1, 2, 4])
    }
}
