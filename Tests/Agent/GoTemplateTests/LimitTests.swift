import Foundation
import Testing

@testable import MartletGoTemplate

@Suite("Resource limits of templates")
struct LimitTests {
    /// Renders a template. The function `wrap` returns a list that holds its argument twice.
    private func render(
        _ text: String, _ limits: RenderLimits = RenderLimits()
    ) -> Result<String, TemplateError> {
        let functions = [
            "wrap": Function(.any) { .list(List([$0.arguments[0], $0.arguments[0]])) }
        ]
        return Result { () throws(TemplateError) in
            let template = try Template(Array(text.utf8), name: "t", functions: ["wrap"])
            return try template.render(functions: functions, meter: Meter(limits)).text
        }
    }

    private func expectLimit(_ text: String, _ limits: RenderLimits = RenderLimits()) {
        switch render(text, limits) {
        case .success(let output):
            Issue.record("no limit was reached; the output has \(output.count) bytes")
        case .failure(let error): #expect(error.kind == .limit, "\(error)")
        }
    }

    @Test("blocks and parentheses that are nested too deeply are rejected")
    func nestedSource() {
        for piece in ["{{if 1}}", "{{range 2}}", "{{with 1}}", "{{block \"a\" 1}}"] {
            expectLimit(String(repeating: piece, count: 2_000))
        }
        expectLimit("{{" + String(repeating: "(", count: 2_000))
        expectLimit("{{" + String(repeating: "print (", count: 2_000))
    }

    @Test("the template size and the number of variables are limited")
    func longSource() {
        expectLimit(String(repeating: "a", count: Parser.maxBytes + 1))
        expectLimit((0..<1_100).map { "{{$v\($0) := 1}}" }.joined())
    }

    @Test("a long else-if chain does not count as nesting")
    func elseIf() throws {
        let row = String(repeating: "{{else if 0}}a", count: 10_000)
        #expect(try render("{{if 0}}\(row){{else}}b{{end}}").get() == "b")
    }

    @Test("infinite recursion stops at the depth limit")
    func recursion() {
        expectLimit("{{define \"a\"}}{{template \"a\"}}{{end}}{{template \"a\"}}")
        expectLimit("{{define \"a\"}}{{if 1}}{{template \"a\"}}{{end}}{{end}}{{template \"a\"}}")
        expectLimit("{{template \"t\"}}")
    }

    @Test("the most deeply nested valid template fits on a small stack")
    func stack() throws {
        let blocks = Parser.maxDepth / 2 - 1
        let text =
            "{{define \"a\"}}" + String(repeating: "{{if 1}}", count: blocks) + "{{print "
            + String(repeating: "(print ", count: blocks) + "1"
            + String(repeating: ")", count: blocks) + "}}{{template \"a\"}}"
            + String(repeating: "{{end}}", count: blocks + 1) + "{{template \"a\"}}"
        // An optimized build needs a fraction of this; threads usually have eight megabytes.
        let thread = Thread { self.expectLimit(text) }
        thread.stackSize = 2 << 20
        thread.start()
        while !thread.isFinished { usleep(1_000) }
    }

    @Test("long loops stop at the step limit")
    func loops() {
        var limits = RenderLimits()
        limits.steps = 100_000
        expectLimit("{{range 1000000000}}{{end}}", limits)
        expectLimit("{{range 1000000}}{{range 1000000}}{{end}}{{end}}", limits)
        let calls = (0..<60).map {
            "{{define \"\($0)\"}}{{template \"\($0 + 1)\"}}{{template \"\($0 + 1)\"}}{{end}}"
        }
        expectLimit(calls.joined() + "{{define \"60\"}}{{end}}{{template \"0\"}}", limits)
    }

    @Test("the sizes of the output and of intermediate strings are limited")
    func sizes() {
        var limits = RenderLimits()
        limits.outputBytes = 1_000
        limits.textBytes = 100_000
        expectLimit("{{range 1001}}a{{end}}", limits)
        expectLimit("{{printf \"%1001d\" 1}}", limits)
        #expect(throws: Never.self) { try render("{{range 1000}}a{{end}}", limits).get() }
        expectLimit("{{$x := \"ab\"}}{{range 100}}{{$x = print $x $x}}{{end}}", limits)
        expectLimit("{{$x := printf \"%200000d\" 1}}", limits)
        expectLimit("{{$x := printf \"%.200000f\" 1.5}}", limits)
        expectLimit("{{$x := printf \"%99999d\" 1}}{{html $x $x}}{{js $x $x}}", limits)
    }

    @Test("nested values cannot grow without bound")
    func values() {
        // Each list holds the previous one twice, so printing the last would take exponential time.
        let deep = "{{$x := 1}}{{range 100}}{{$x = wrap $x}}{{end}}"
        var limits = RenderLimits()
        limits.textBytes = 10_000
        expectLimit(deep + "{{$x}}", limits)
        expectLimit(deep + "{{$x = printf \"%d\" $x}}", limits)
        expectLimit("{{$x := 1}}{{range 10000}}{{$x = wrap $x}}{{end}}")
    }

    @Test("the meter accumulates steps across renderings")
    func meter() throws {
        let meter = Meter()
        let template = try Template(Array("{{range 10}}{{.}}{{end}}".utf8), name: "t")
        #expect(try template.render(meter: meter).text == "0123456789")
        let steps = meter.steps
        #expect(steps > 10 && steps < 100)
        _ = try template.render(meter: meter)
        #expect(meter.steps == 2 * steps)
    }
}
