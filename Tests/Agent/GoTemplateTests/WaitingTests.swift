import Testing

@testable import MartletGoTemplate

@Suite("Templates that wait for missing data")
struct WaitingTests {
    /// Renders with a `key` function that has values only for some names.
    private func render(
        _ text: String, there: [String: String] = [:]
    ) throws -> Template.Rendering {
        let functions = [
            "key": Function(.text) { call in
                let name = Formatter.message(call.arguments[0])
                guard let value = there[name] else { throw NotYet("\(name) is missing") }
                return .string(value)
            },
            "part": Function(.text) { call in
                .text(
                    try call.render(Array(Formatter.message(call.arguments[0]).utf8), with: .null))
            },
        ]
        return try Template(Array(text.utf8), name: "t", functions: Set(functions.keys))
            .render(functions: functions)
    }

    private func waiting(_ text: String, there: [String: String] = [:]) throws -> [String] {
        guard case .waiting(let calls) = try render(text, there: there) else { return [] }
        return calls.map { "\($0.line): \($0.call)" }
    }

    @Test("one pass reports each missing value once, and produces no output")
    func all() throws {
        let text = "a{{key \"x\"}}\n{{key \"y\"}}{{range 3}}{{key \"x\"}}{{key \"z\"}}{{end}}"
        #expect(try waiting(text) == ["1: key \"x\"", "2: key \"y\"", "2: key \"z\""])
        #expect(try waiting(text, there: ["x": "1", "y": "2"]) == ["2: key \"z\""])
        #expect(try render(text, there: ["x": "1", "y": "2", "z": "3"]).text == "a1\n2131313")
    }

    @Test("a call that depends on missing data is not reported as waiting")
    func consequences() throws {
        #expect(try waiting("{{$x := key \"a\"}}{{key $x}}{{key \"b\"}}").count == 2)
        #expect(try waiting("{{$x := \"o\"}}{{$x = key \"a\"}}{{key $x}}").count == 1)
        #expect(
            try waiting("{{$x := \"o\"}}{{if 1}}{{$x := key \"a\"}}{{key $x}}{{end}}").count == 1)
        #expect(try waiting("{{if key \"a\"}}{{key \"b\"}}{{else}}{{key \"c\"}}{{end}}").count == 1)
        #expect(try waiting("{{key (key \"a\")}}").count == 1)
        #expect(try waiting("{{define \"p\"}}x{{key \"a\"}}{{end}}{{part \"p\" | key}}").count == 1)
    }

    @Test("an error before a waiting call is thrown immediately, and one after it is deferred")
    func mistakes() throws {
        #expect(throws: TemplateError.self) { try waiting("{{index \"\" 1}}{{key \"a\"}}") }
        let text = "{{$x := \"\"}}{{if key \"a\"}}{{$x = \"ab\"}}{{end}}{{index $x 1}}"
        #expect(try waiting(text) == ["1: key \"a\""])
        #expect(try render(text, there: ["a": "1"]).text == "98")
        #expect(throws: TemplateError.self) { try waiting(text, there: ["a": ""]) }
    }
}
