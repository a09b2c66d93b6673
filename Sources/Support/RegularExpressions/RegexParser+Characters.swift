/// Escapes such as `\d` and `\x41`, and classes such as `[a-z]`.
extension RegexParser {
    mutating func parseEscape() throws(RegexError) -> RegexNode {
        guard offset + 1 < pattern.count else { throw fault("trailing backslash") }
        let character = pattern[offset + 1]
        switch character {
        case "A": return assertion(.startOfText)
        case "z": return assertion(.endOfText)
        case "b": return assertion(.wordBoundary)
        case "B": return assertion(.noWordBoundary)
        default: break
        }
        if let known = try parseEscapedClass() { return .character(CompiledClass(known)) }
        return literal(try parseEscapedCharacter())
    }

    private mutating func assertion(_ assertion: RegexNode.Assertion) -> RegexNode {
        offset += 2
        return .assertion(assertion)
    }

    /// Parses `\d`, `\pL` and the like; nil if the input has no such class here.
    private mutating func parseEscapedClass() throws(RegexError) -> CharacterClass? {
        guard next == "\\", offset + 1 < pattern.count else { return nil }
        let character = pattern[offset + 1]
        if var known = CharacterClass.escaped(character) {
            offset += 2
            known.ignoresCase = flags.ignoresCase
            return known
        }
        guard character == "p" || character == "P" else { return nil }
        offset += 2
        var name: String?
        if take("{") {
            name = take(until: "}")
        } else if let character = next {
            offset += 1
            name = String(character)
        }
        var isNegated = character == "P"
        if let known = name, known.hasPrefix("^") {
            isNegated.toggle()
            name = String(known.dropFirst())
        }
        let categories = CharacterClass.categories(name ?? "")
        guard name == "Any" || !categories.isEmpty else {
            throw fault(
                "\\p supports only categories such as L, Lu or Nd; write scripts as ranges: [α-ω]")
        }
        return CharacterClass(
            name == "Any" ? [.range(0...0x10ffff)] : [.categories(categories)],
            isNegated: isNegated,
            ignoresCase: flags.ignoresCase)
    }

    private mutating func parseEscapedCharacter() throws(RegexError) -> UnicodeScalar {
        offset += 1
        guard let character = next else { throw fault("trailing backslash") }
        offset += 1
        switch character {
        case "a": return "\u{07}"
        case "f": return "\u{0c}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "v": return "\u{0b}"
        case "x": return try parseNumber(radix: 16, most: 2)
        case "u" where syntax == .schema:
            let digits = pattern[offset...].prefix(4).map { String($0) }.joined()
            guard digits.count == 4, digits.allSatisfy(\.isHexDigit),
                let scalar = UInt32(digits, radix: 16).flatMap({ UnicodeScalar($0) })
            else {
                throw fault(
                    "\\u needs four hexadecimal digits and must not be a surrogate; write \\x{…}")
            }
            offset += 4
            return scalar
        case "0": return try parseNumber(radix: 8, most: 2, orZero: true)
        case "1"..."7":
            // A single digit would be a backreference, which RE2 does not support.
            guard let second = next, second >= "0", second <= "7" else {
                throw fault("the backreference \\\(character) is not supported")
            }
            offset -= 1
            return try parseNumber(radix: 8, most: 3)
        default:
            let isWord = CharacterClass.word.contains(character) && character != "_"
            guard character.isASCII, !isWord else {
                throw fault("unknown escape sequence \\\(character)")
            }
            return character
        }
    }

    private mutating func parseNumber(
        radix: Int, most: Int, orZero: Bool = false
    ) throws(RegexError) -> UnicodeScalar {
        var digits = ""
        if radix == 16, take("{") {
            digits = take(until: "}") ?? ""
        } else {
            while digits.count < most, let digit = next, Int(String(digit), radix: radix) != nil {
                digits.unicodeScalars.append(digit)
                offset += 1
            }
        }
        if digits.isEmpty, orZero { return "\0" }
        guard radix == 8 || digits.count != 1 || pattern[offset - 1] == "}",
            let number = UInt32(digits, radix: radix), let scalar = UnicodeScalar(number)
        else { throw fault("\\x needs two hexadecimal digits, or more as \\x{…}") }
        return scalar
    }

    // MARK: - Classes

    mutating func parseClass() throws(RegexError) -> CharacterClass {
        let start = offset
        offset += 1
        var set = CharacterClass([], ignoresCase: flags.ignoresCase)
        set.isNegated = take("^")
        var isFirst = true
        while isFirst || next != "]" {
            guard next != nil else {
                offset = start
                throw fault("missing closing ]; write \\[ for a literal bracket")
            }
            isFirst = false
            if take("[:") {
                let isNegated = take("^")
                guard let name = take(until: ":"), take("]"), var known = CharacterClass.named(name)
                else {
                    throw fault("expected a class name such as alpha or digit between [: and :]")
                }
                known.isNegated = isNegated
                set.items.append(.other(known))
            } else if let known = try parseEscapedClass() {
                set.items.append(.other(known))
            } else {
                set.items.append(.range(try parseRange()))
            }
        }
        offset += 1
        return set
    }

    private mutating func parseRange() throws(RegexError) -> ClosedRange<UInt32> {
        let first = try parseClassCharacter()
        guard next == "-", offset + 1 < pattern.count, pattern[offset + 1] != "]" else {
            return first.value...first.value
        }
        offset += 1
        let last = try parseClassCharacter()
        guard first <= last else {
            throw fault("invalid range; put the lower character first")
        }
        return first.value...last.value
    }

    private mutating func parseClassCharacter() throws(RegexError) -> UnicodeScalar {
        guard let scalar = next else { throw fault("missing closing ]") }
        if scalar == "\\" { return try parseEscapedCharacter() }
        offset += 1
        return scalar
    }
}
