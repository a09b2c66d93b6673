/// Escapes such as `\d` and `\x41`, and classes such as `[a-z]`.
extension RegexParser {
    mutating func parseEscape() throws(RegexFault) -> RegexNode {
        guard place + 1 < pattern.count else { throw fault("trailing backslash") }
        let letter = pattern[place + 1]
        switch letter {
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
        place += 2
        return .assertion(assertion)
    }

    /// Parses `\d`, `\pL` and the like; nil if the input has no such class here.
    private mutating func parseEscapedClass() throws(RegexFault) -> CharacterClass? {
        guard next == "\\", place + 1 < pattern.count else { return nil }
        let letter = pattern[place + 1]
        if var known = CharacterClass.escaped(letter) {
            place += 2
            known.ignoresCase = flags.ignoresCase
            return known
        }
        guard letter == "p" || letter == "P" else { return nil }
        place += 2
        var name: String?
        if take("{") {
            name = take(until: "}")
        } else if let letter = next {
            place += 1
            name = String(letter)
        }
        var isNegated = letter == "P"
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

    private mutating func parseEscapedCharacter() throws(RegexFault) -> UnicodeScalar {
        place += 1
        guard let letter = next else { throw fault("trailing backslash") }
        place += 1
        switch letter {
        case "a": return "\u{07}"
        case "f": return "\u{0c}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "v": return "\u{0b}"
        case "x": return try parseNumber(radix: 16, most: 2)
        case "u" where syntax == .schema:
            let digits = pattern[place...].prefix(4).map { String($0) }.joined()
            guard digits.count == 4, digits.allSatisfy(\.isHexDigit),
                let scalar = UInt32(digits, radix: 16).flatMap({ UnicodeScalar($0) })
            else {
                throw fault(
                    "\\u needs four hexadecimal digits and must not be a surrogate; write \\x{…}")
            }
            place += 4
            return scalar
        case "0": return try parseNumber(radix: 8, most: 2, orZero: true)
        case "1"..."7":
            // A single digit would be a backreference, which RE2 does not support.
            guard let second = next, second >= "0", second <= "7" else {
                throw fault("the backreference \\\(letter) is not supported")
            }
            place -= 1
            return try parseNumber(radix: 8, most: 3)
        default:
            let isWord = CharacterClass.word.contains(letter) && letter != "_"
            guard letter.isASCII, !isWord else {
                throw fault("unknown escape sequence \\\(letter)")
            }
            return letter
        }
    }

    private mutating func parseNumber(
        radix: Int, most: Int, orZero: Bool = false
    ) throws(RegexFault) -> UnicodeScalar {
        var digits = ""
        if radix == 16, take("{") {
            digits = take(until: "}") ?? ""
        } else {
            while digits.count < most, let digit = next, Int(String(digit), radix: radix) != nil {
                digits.unicodeScalars.append(digit)
                place += 1
            }
        }
        if digits.isEmpty, orZero { return "\0" }
        guard radix == 8 || digits.count != 1 || pattern[place - 1] == "}",
            let number = UInt32(digits, radix: radix), let scalar = UnicodeScalar(number)
        else { throw fault("\\x needs two hexadecimal digits, or more as \\x{…}") }
        return scalar
    }

    // MARK: - Classes

    mutating func parseClass() throws(RegexFault) -> CharacterClass {
        let start = place
        place += 1
        var set = CharacterClass([], ignoresCase: flags.ignoresCase)
        set.isNegated = take("^")
        var isFirst = true
        while isFirst || next != "]" {
            guard next != nil else {
                place = start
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
        place += 1
        return set
    }

    private mutating func parseRange() throws(RegexFault) -> ClosedRange<UInt32> {
        let first = try parseClassCharacter()
        guard next == "-", place + 1 < pattern.count, pattern[place + 1] != "]" else {
            return first.value...first.value
        }
        place += 1
        let last = try parseClassCharacter()
        guard first <= last else {
            throw fault("invalid range; put the lower character first")
        }
        return first.value...last.value
    }

    private mutating func parseClassCharacter() throws(RegexFault) -> UnicodeScalar {
        guard let scalar = next else { throw fault("missing closing ]") }
        if scalar == "\\" { return try parseEscapedCharacter() }
        place += 1
        return scalar
    }
}
