import MartletTextDecoding

/// A regular expression in the RE2 syntax of Go's `regexp`. Matching time is at most proportional
/// to the input's length times the pattern's, so no pattern or input can hang it.
///
/// The caller passes a step budget, from which the work is deducted. A step is a few dozen
/// nanoseconds of work, and the count is the same on every machine.
///
/// Scripts such as `\p{Greek}` are not supported; `\p{L}` and the other general categories are.
package struct RegularExpression: Sendable {
    /// The byte range of each group; the first is the whole match.
    package typealias Match = [Range<Int>?]

    /// The accepted pattern syntax.
    package enum Syntax: Sendable {
        case re2
        /// Adds what JSON Schemas use of ECMAScript: lookahead, lookbehind and `\uXXXX`. With a
        /// lookaround, matching is no longer linear, but still bounded by the steps.
        case schema
    }

    private let program: RegexProgram

    /// The program size, which determines the memory use and the worst-case cost per input
    /// character.
    package var instructionCount: Int { program.size }

    /// Compiles a pattern.
    package init(_ pattern: [UInt8], syntax: Syntax = .re2, stepsLeft: inout Int) throws(RegexError)
    {
        guard pattern.count <= RegexProgram.maxInstructions else { throw RegexProgram.tooLarge }
        // Parsing a character costs more than matching one.
        try RegexError.spend(4 * pattern.count, from: &stepsLeft)
        program = try RegexProgram(try RegexParser.parse(pattern, syntax: syntax))
        try RegexError.spend(program.size / 16, from: &stepsLeft)
    }

    /// Whether the pattern matches anywhere in the input.
    package func matches(_ text: [UInt8], stepsLeft: inout Int) throws(RegexError) -> Bool {
        var matcher = RegexMatcher(program, text, stepsLeft)
        defer { stepsLeft = matcher.stepsLeft }
        return try matcher.matches()
    }

    /// All non-overlapping matches. An empty match directly after another match is skipped.
    package func allMatches(
        in text: [UInt8], upTo count: Int = .max, stepsLeft: inout Int
    ) throws(RegexError) -> [Match] {
        var matches: [Match] = []
        var matcher = RegexMatcher(program, text, stepsLeft)
        defer { stepsLeft = matcher.stepsLeft }
        var offset = 0
        var lastEnd: Int?
        while matches.count < count, offset <= text.count,
            let match = try matcher.match(from: offset), let whole = match[0]
        {
            if !whole.isEmpty || whole.lowerBound != lastEnd { matches.append(match) }
            lastEnd = whole.upperBound
            offset =
                whole.upperBound > offset
                ? whole.upperBound
                : offset + (offset < text.count ? DecodedCharacter(text, at: offset).size : 1)
        }
        return matches
    }

    /// The group with this number, or all groups with this name.
    package func groups(_ name: String) -> [Int] { program.groups(name) }
}
