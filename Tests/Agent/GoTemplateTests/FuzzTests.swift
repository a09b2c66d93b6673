import MartletTestSupport
import Testing

@testable import MartletGoTemplate

@Suite("Fuzzing of the template language")
struct FuzzTests {
    private static let pieces = [
        "{{", "}}", "{{- ", " -}}", " ", "\n", "(", ")", "|", ":=", "=", ",", ".", "$", "$x", "$y",
        "if ", "else ", "end", "range ", "with ", "define ", "template ", "block ", "break",
        "continue", "nil", "true", "\"t\"", "\"%5.3d%v%q%x%*d\"", "`a\nb`", "'ä'", "0", "-1", "3",
        "1e9", "0x1p-2", "9223372036854775807", "1.5", "printf ", "print ", "println ", "len ",
        "index ", "slice ", "eq ", "lt ", "and ", "or ", "not ", "html ", "js ", "urlquery ",
        "call ", ".list", ".map", ".service.Join", ".service", ".odd", ".function", "stream",
        "add ",
        "join ", "count ", "id ", "fail", "/*", "*/", "\u{fffd}", "漢", "{{end}}", "{{else}}",
    ]

    private static let limits: RenderLimits = {
        var limits = RenderLimits()
        limits.steps = 2_000
        limits.outputBytes = 10_000
        limits.textBytes = 10_000
        return limits
    }()

    /// Renders generated input, and checks that the limits hold.
    private func render(_ text: [UInt8]) {
        let meter = Meter(Self.limits)
        do {
            let template = try Template(
                text, name: "t", functions: Set(SampleData.functions.keys))
            _ = template.calls
            let rendering = try template.render(
                SampleData.data, functions: SampleData.functions, meter: meter)
            if case .complete(let bytes) = rendering {
                #expect(bytes.count <= Self.limits.outputBytes)
            }
        } catch {
            #expect(!error.message.isEmpty && error.line > 0)
        }
        #expect(meter.steps <= Self.limits.steps)
    }

    @Test("random token sequences render or fail within the limits", arguments: 1...4)
    func pieces(seed: UInt64) {
        var random = Seeded(seed: seed)
        for _ in 0..<1_500 {
            let count = Int.random(in: 1...24, using: &random)
            let text = (0..<count).compactMap { _ in Self.pieces.randomElement(using: &random) }
            render(Array("{{\(text.joined())}}".utf8))
            render(Array(text.joined().utf8))
        }
    }

    @Test("mutated valid templates render or fail within the limits", arguments: 1...4)
    func changedBytes(seed: UInt64) throws {
        var random = Seeded(seed: seed)
        let templates = try ReferenceTests.files.sorted().flatMap { file in
            try ReferenceTests.cases(of: file).map { Array($0.template.utf8) }
        }
        for _ in 0..<2_000 {
            guard var text = templates.randomElement(using: &random), !text.isEmpty else {
                continue
            }
            for _ in 0..<Int.random(in: 1...4, using: &random) where !text.isEmpty {
                let place = Int.random(in: text.indices, using: &random)
                switch Int.random(in: 0..<4, using: &random) {
                case 0: text.remove(at: place)
                case 1: text[place] = UInt8.random(in: 0...255, using: &random)
                case 2: text.insert(text[Int.random(in: text.indices, using: &random)], at: place)
                default:
                    let other = templates.randomElement(using: &random) ?? []
                    text.replaceSubrange(place..., with: other.suffix(20))
                }
            }
            render(text)
        }
    }
}
