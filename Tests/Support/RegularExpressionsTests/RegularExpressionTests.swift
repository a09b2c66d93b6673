import Foundation
import MartletRegularExpressions
import Testing

@Suite("Regular expressions")
struct RegularExpressionTests {
    /// A result recorded from Go's regexp (`Reference/main.go`).
    struct Case: Decodable {
        var pattern: String
        var text: String
        /// The start and end offset of each group; -1 if unset.
        var matches: [[Int]]
        var error: String?
    }

    static let cases: [Case] = {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appending(path: "Cases/matches.json")
        return (try? JSONDecoder().decode([Case].self, from: Data(contentsOf: file))) ?? []
    }()

    private func expression(_ pattern: String) throws(RegexError) -> RegularExpression {
        var steps = 1_000_000
        return try RegularExpression(Array(pattern.utf8), stepsLeft: &steps)
    }

    @Test("each pattern matches at the same offsets as in Go, or is rejected as it is there")
    func reference() {
        #expect(Self.cases.count > 150)
        for one in Self.cases {
            var steps = 1_000_000
            do throws(RegexError) {
                let expression = try expression(one.pattern)
                let text = Array(one.text.utf8)
                let matches = try expression.allMatches(in: text, stepsLeft: &steps)
                let places = matches.map { match in
                    match.flatMap { $0.map { [$0.lowerBound, $0.upperBound] } ?? [-1, -1] }
                }
                #expect(one.error == nil && places == one.matches, "\(one)\n\(places)")
                let fits = try expression.matches(text, stepsLeft: &steps)
                #expect(fits == !one.matches.isEmpty, "\(one)")
            } catch {
                #expect(one.error != nil && !error.reason.isEmpty, "\(one)\n\(error)")
            }
        }
    }

    @Test("matching time is linear in the input, even for pathological patterns")
    func steps() throws {
        for pattern in ["(a+)+$", "(a|aa)+$", "(a*)*c", "(.*)*x", "(a?){50}a{50}$"] {
            let expression = try expression(pattern)
            func steps(_ length: Int) throws(RegexError) -> Int {
                var left = 10_000_000
                let text = Array(repeating: UInt8(ascii: "a"), count: length) + [0x62]
                _ = try expression.matches(text, stepsLeft: &left)
                return 10_000_000 - left
            }
            let (short, long) = (try steps(500), try steps(5_000))
            #expect(long < 11 * short, "\(pattern): \(short), \(long)")
        }
    }

    @Test("matching stops when the step budget is exhausted")
    func outOfSteps() throws {
        let expression = try expression("(a|b)*c")
        var steps = 100
        #expect(throws: RegexError.outOfSteps) {
            try expression.matches(Array(repeating: 0x61, count: 10_000), stepsLeft: &steps)
        }
        #expect(steps == 0)
    }

    @Test(
        "each limit has its own error message",
        arguments: [
            (String(repeating: "a", count: 30_000), "too large"),
            (String(repeating: "\\pL{1000}", count: 30), "too large"),
            ("((a{100}){100}){100}", "multiply to more than 1000"),
            (String(repeating: "(a?)", count: 101), "more than 100 capture groups"),
            (String(repeating: "(", count: 101), "100 levels deep"),
        ])
    func bounds(pattern: String, words: String) {
        do throws(RegexError) {
            _ = try expression(pattern)
            Issue.record("the pattern was accepted")
        } catch {
            #expect(error.reason.contains(words), "\(error)")
        }
    }
}
