import Testing

@testable import MartletGoTemplate

@Suite("The template API")
struct TemplateTests {
    private func template(
        _ text: String, functions: Set<String> = [], refusals: [String: String] = [:]
    ) throws -> Template {
        try Template(Array(text.utf8), name: "file", functions: functions, refusals: refusals)
    }

    @Test("a parsed template can be rendered concurrently")
    func concurrent() async throws {
        let template = try template("{{range $i, $e := .}}{{$i}}{{$e}}{{end}}")
        let outputs = try await withThrowingTaskGroup(of: String.self) { group in
            for _ in 0..<8 {
                group.addTask {
                    try template.render(.list(List([.int(7), .string("x")]))).text
                }
            }
            return try await group.reduce(into: []) { $0.append($1) }
        }
        #expect(outputs == Array(repeating: "071x", count: 8))
    }

    @Test("a template lists its function calls with their constant arguments")
    func calls() throws {
        let text = """
            {{define "part"}}{{key "in/part"}}{{end}}
            {{key "a"}}{{"b" | key}}{{if false}}{{key (printf "%s" "c")}}{{end}}
            {{range service "web" 3}}{{key .Name}}{{else}}{{(key "d").x}}{{end}}{{. | key}}
            """
        let calls = try template(text, functions: ["key", "service"]).calls.map(\.description)
        #expect(
            calls == [
                "key \"in/part\"", "key \"a\"", "key \"b\"", "key …", "printf \"%s\" \"c\"",
                "service \"web\" 3", "key …", "key \"d\"", "key …",
            ])
    }

    @Test("the error for an unsupported function includes the reason")
    func refusal() {
        #expect {
            try template("\n{{secret \"a\"}}", refusals: ["secret": "there is no Vault here"])
        } throws: { error in
            let error = error as? TemplateError
            return error?.line == 2 && error?.kind == .syntax
                && error?.message
                    == "template: file:2: function \"secret\" not defined: there is no Vault here"
        }
    }

    @Test("a rendering error has its line and column")
    func position() {
        #expect {
            try template("\n ä{{index 3 1}}").render()
        } throws: { error in
            let error = error as? TemplateError
            return error?.line == 2 && error?.column == 5 && error?.kind == .evaluation
        }
    }

    @Test("lists have reference semantics, and maps have value semantics")
    func references() throws {
        let functions = [
            "reverse": Function(.list(.any)) { call in
                if case .list(let list) = call.arguments[0] { list.reorder { $0.reverse() } }
                return call.arguments[0]
            }
        ]
        let template = try template(
            "{{$a := .}}{{$b := reverse $a}}{{$a}}{{$b}}", functions: ["reverse"])
        let output = try template.render(.list(List([.int(1), .int(2)])), functions: functions)
        #expect(output.text == "[2 1][2 1]")
        let map = Map([(.text([1]), .int(1)), (.text([1]), .int(2))])
        var other = map
        other.set(.int(3), for: .text([0]))
        #expect(map.entries.count == 1 && other.entries.count == 2)
        #expect(Formatter.message(.map(map)) == "map[\u{1}:2]")
    }
}
