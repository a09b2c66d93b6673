import Foundation
import MartletGoTemplate
import Testing

@testable import MartletTemplateFunctions

@Suite("Resource limits of template functions")
struct LimitTests {
    private func expectLimit(_ text: String, steps: Int = 100_000) {
        var limits = RenderLimits()
        limits.steps = steps
        limits.textBytes = 100_000
        limits.outputBytes = 100_000
        do throws(TemplateError) {
            let template = try ConfigurationTemplate(
                Array(text.utf8), name: "t", dialect: .consulTemplate)
            _ = try template.render(with: SampleData(), limits: limits)
            Issue.record("no limit was reached: \(text)")
        } catch {
            #expect(error.kind == .limit, "\(error)")
        }
    }

    @Test("patterns with catastrophic backtracking finish, and oversized ones are rejected")
    func expressions() {
        let text = String(repeating: "a", count: 5_000) + "b"
        for expression in ["(a+)+$", "(a|aa)+$", "(a*)*c", "(.*)*x", "(a?){50}a{50}$"] {
            #expect(rendered("{{regexMatch `\(expression)` `\(text)`}}") == "false")
        }
        #expect(
            rendered("{{regexMatch `((a{100}){100}){100}` ``}}").contains(
                "multiply to more than 1000"))
        #expect(
            rendered("{{regexMatch (sprig_repeat 101 `(a?)`) ``}}").contains(
                "more than 100 capture groups"))
        expectLimit("{{$e := sprig_repeat 30000 `a`}}{{regexMatch $e ``}}")
        expectLimit("{{$e := sprig_repeat 900 `\\w`}}{{range 1000}}{{regexMatch $e `a`}}{{end}}")
    }

    @Test("functions that build large strings stop at the size limit")
    func texts() {
        expectLimit("{{sprig_repeat 9223372036854775807 `ab`}}")
        expectLimit("{{$x := `ab`}}{{range 60}}{{$x = replaceAll `` $x $x}}{{end}}")
        expectLimit("{{indent 9223372036854775807 `a`}}")
        expectLimit("{{$x := sprig_repeat 50000 `a`}}{{replaceAll `a` `bcd` $x}}")
        expectLimit(
            "{{$x := sprig_repeat 50000 `a`}}{{regexReplaceAll `a` `bcd` $x}}", steps: 10_000_000)
        expectLimit("{{range 30000}}{{writeToFile `/a` `` `` `0644` `0123456789`}}{{end}}")
    }

    @Test("functions that build large lists, maps or ranges stop at a limit")
    func values() {
        expectLimit("{{range loop 1 9223372036854775807}}{{end}}")
        expectLimit("{{sprig_until 9223372036854775807}}")
        expectLimit(
            "{{$l := sprig_list 1}}{{range 60}}{{$l = sprig_list $l $l}}{{end}}{{toJSON $l}}")
        expectLimit(
            "{{$l := sprig_list 1}}{{range 60}}{{$l = sprig_list $l $l}}{{end}}{{toYAML $l}}")
        expectLimit(
            "{{$l := sprig_list 1}}{{$m := sprig_list 1}}{{range 60}}{{$l = sprig_list $l $l}}"
                + "{{$m = sprig_list $m $m}}{{end}}{{sprig_deepEqual $l $m}}")
        expectLimit("{{range 1000}}{{scratch.Set `a` (sprig_list (scratch.Get `a`))}}{{end}}")
        expectLimit("{{parseYAML (print (sprig_repeat 1000 `[`) 1)}}")
        let entries = "{{$m := \"\"}}{{range 500}}{{$m = print $m `k` . `: 1, `}}{{end}}"
        expectLimit(
            entries + "{{parseYAML (print `[&a {` $m `}` (sprig_repeat 500 `, {<<: *a}`) `]`)}}")
    }

    @Test("the most deeply nested values and patterns fit on a small stack")
    func stack() {
        let depth = Meter.maxValueDepth - 1
        let list = String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
        let map =
            String(repeating: "{\"a\":", count: depth) + "1" + String(repeating: "}", count: depth)
        let key = Array(repeating: "a", count: depth).joined(separator: "/")
        let groups = String(repeating: "(", count: 90) + String(repeating: ")*", count: 90)
        let calls = [
            "parseJSON `\(list)` | toJSONPretty | parseYAML | toYAML | len", "parseYAML `\(list)`",
            "parseJSON `\(map)` | toTOML | len", "explodeMap (parseJSON `{\"\(key)\":1}`) | toJSON",
            "mergeMap (parseJSON `\(map)`) (parseJSON `\(map)`)",
            "sprig_deepEqual (parseJSON `\(map)`) (parseJSON `\(map)`)",
            "regexMatch `\(groups)` `a`",
        ]
        // An optimized build needs a fraction of this; threads usually have eight megabytes.
        let thread = Thread {
            for call in calls {
                let result = rendered("{{\(call)}}")
                #expect(!result.contains("error"), "\(result.prefix(300))")
            }
        }
        thread.stackSize = 2 << 20
        thread.start()
        while !thread.isFinished { usleep(1_000) }
    }

    @Test("substring search handles a worst-case input in linear time")
    func find() {
        let text = Array(repeating: UInt8(ascii: "a"), count: 200_000)
        let part = Array(repeating: UInt8(ascii: "a"), count: 100_000) + [UInt8(ascii: "b")]
        #expect(Strings.find(part, in: text) == nil)
        #expect(Strings.find(part, in: text + part) == text.count)
    }
}
