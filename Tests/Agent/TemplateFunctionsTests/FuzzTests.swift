import MartletGoTemplate
import MartletTestSupport
import Testing

@testable import MartletTemplateFunctions

@Suite("Fuzzing of template functions")
struct FuzzTests {
    private static let arguments = [
        "\"\"", "\"a\"", "\"app/json\"", "\"/app/*\"", "\"web\"", "\"a,b=c;d\"", "\"[a-z]+(x*)?\"",
        "\"{\\\"a\\\": [1, null]}\"", "\"a: [b, 2]\\n\"", "\"2006-01-02 .000\"", "\"\\xff\\x00é\"",
        "\"1.5h\"", "\"-07\"", "\"%\"", "\"$1${x}\"", "0", "1", "-1", "7", "9223372036854775807",
        "-9223372036854775808", "1.5", "1e300", "true", "nil", "$l", "$m", "$s", "$t", "$p",
    ]

    /// A random pipeline of function calls.
    private static func pipeline(_ names: [String], _ random: inout Seeded) -> String {
        let calls = (0..<Int.random(in: 1...3, using: &random)).map { _ in
            let count = Int.random(in: 0...3, using: &random)
            let some = (0..<count).compactMap { _ in arguments.randomElement(using: &random) }
            return ([names.randomElement(using: &random) ?? ""] + some).joined(separator: " ")
        }
        return calls.joined(separator: " | ")
    }

    @Test(
        "functions with random arguments return a result or an error",
        arguments: ConfigurationTemplate.Dialect.allCases, 1...4)
    func calls(dialect: ConfigurationTemplate.Dialect, seed: UInt64) throws {
        let data = try SampleFiles.data(dialect)
        let names = dialect.vocabulary.names.sorted()
        let variables =
            switch dialect {
            case .consulTemplate:
                "{{$l := parseJSON \"[1, \\\"a\\\", null, {}]\"}}{{$m := parseJSON \"{\\\"a\\\": 1}\"}}"
                    + "{{$s := service \"web\" \"any\"}}{{$t := split \",\" \"b,a\"}}{{$p := tree \"dir\"}}"
            case .confd:
                "{{$l := jsonArray \"[1, \\\"a\\\", null, {}]\"}}{{$m := json \"{\\\"a\\\": 1}\"}}"
                    + "{{$s := datetime}}{{$t := split \"b,a\" \",\"}}{{$p := gets \"/dir/*\"}}"
            }
        var limits = RenderLimits()
        limits.steps = 20_000
        limits.textBytes = 100_000
        limits.outputBytes = 100_000
        var random = Seeded(seed: seed)
        var completeCount = 0
        for _ in 0..<150 {
            let text = "\(variables){{\(Self.pipeline(names, &random))}}"
            do throws(TemplateError) {
                let template = try ConfigurationTemplate(
                    Array(text.utf8), name: "t", dialect: dialect)
                if case .complete(let output, _) = try template.render(with: data, limits: limits) {
                    completeCount += 1
                    #expect(output.count <= limits.outputBytes)
                }
            } catch {
                #expect(!error.message.isEmpty)
            }
        }
        #expect(completeCount > 5)
    }
}
