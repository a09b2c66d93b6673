import MartletGoTemplate
import MartletRegularExpressions
import MartletTextDecoding

/// A regular expression whose work is charged to a rendering's meter.
struct MeteredExpression {
    private let expression: RegularExpression
    private let meter: Meter

    /// Compiles a pattern.
    init(_ pattern: [UInt8], _ meter: Meter) throws(Failure) {
        self.meter = meter
        expression = try Self.charge(meter) { (stepsLeft) throws(RegexError) in
            try RegularExpression(pattern, stepsLeft: &stepsLeft)
        }
    }

    private static func charge<Result>(
        _ meter: Meter, for work: (inout Int) throws(RegexError) -> Result
    ) throws(Failure) -> Result {
        let available = meter.limits.steps - meter.steps
        var stepsLeft = available
        let result: Swift.Result<Result, RegexError>
        do throws(RegexError) {
            result = .success(try work(&stepsLeft))
        } catch {
            result = .failure(error)
        }
        // Charging one step too many makes the meter throw its own limit error.
        let isOut = if case .failure(.outOfSteps) = result { true } else { false }
        try meter.spend(isOut ? available + 1 : available - stepsLeft)
        return try result.mapError { Failure("\($0.reason)", isLimit: $0.isLimit) }.get()
    }

    /// Whether the pattern matches anywhere in a string.
    func matches(_ text: [UInt8]) throws(Failure) -> Bool {
        try Self.charge(meter) { (stepsLeft) throws(RegexError) in
            try expression.matches(text, stepsLeft: &stepsLeft)
        }
    }

    /// All non-overlapping matches.
    func allMatches(
        in text: [UInt8], upTo count: Int = .max
    ) throws(Failure) -> [RegularExpression.Match] {
        try Self.charge(meter) { (stepsLeft) throws(RegexError) in
            try expression.allMatches(in: text, upTo: count, stepsLeft: &stepsLeft)
        }
    }

    /// Replaces all matches. `$1` and `${name}` in the replacement expand to groups, unless
    /// `isLiteral` is set.
    func replaceAll(
        in text: [UInt8], by replacement: [UInt8], isLiteral: Bool = false
    ) throws(Failure) -> [UInt8] {
        var out: [UInt8] = []
        var place = 0
        for match in try allMatches(in: text) {
            guard let whole = match[0] else { continue }
            out += text[place..<whole.lowerBound]
            out += isLiteral ? replacement : expand(replacement, match, text)
            place = whole.upperBound
            try meter.check(byteCount: out.count)
        }
        return out + text[place...]
    }

    private func expand(_ template: [UInt8], _ match: RegularExpression.Match, _ text: [UInt8])
        -> [UInt8]
    {
        var out: [UInt8] = []
        var place = 0
        while place < template.count {
            guard template[place] == UInt8(ascii: "$") else {
                out.append(template[place])
                place += 1
                continue
            }
            place += 1
            if place < template.count, template[place] == UInt8(ascii: "$") {
                out.append(UInt8(ascii: "$"))
                place += 1
            } else if let (name, end) = Self.groupName(in: template, at: place) {
                if let range = expression.groups(name).lazy.compactMap({ match[$0] }).first {
                    out += text[range]
                }
                place = end
            } else {
                out.append(UInt8(ascii: "$"))
            }
        }
        return out
    }

    /// Parses the group name after a `$`: the longest word, or the one in braces.
    private static func groupName(
        in template: [UInt8], at place: Int
    ) -> (name: String, end: Int)? {
        let hasBraces = place < template.count && template[place] == UInt8(ascii: "{")
        let start = hasBraces ? place + 1 : place
        var end = start
        while end < template.count {
            let character = DecodedCharacter(template, at: end)
            guard character.scalar.isLetter || character.scalar.isDigit || character.scalar == "_"
            else { break }
            end += character.size
        }
        guard end > start else { return nil }
        let name = String(decoding: template[start..<end], as: UTF8.self)
        guard hasBraces else { return (name, end) }
        return end < template.count && template[end] == UInt8(ascii: "}") ? (name, end + 1) : nil
    }
}
