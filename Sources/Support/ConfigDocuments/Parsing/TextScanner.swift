/// The scanning that the TOML and HCL parsers share: a cursor, literals and escape sequences.
package protocol TextScanner {
    var text: [Character] { get }
    var position: Int { get set }
    /// The 1-based line.
    var line: Int { get set }
}

extension TextScanner {
    package var next: Character? { position < text.count ? text[position] : nil }

    package mutating func step() {
        if text[position].isNewline { line += 1 }
        position += 1
    }

    package mutating func take(_ character: Character) -> Bool {
        guard next == character else { return false }
        position += 1
        return true
    }

    /// Consumes matching characters, stopping at the end of the line.
    package mutating func takeAll(where isWanted: (Character) -> Bool) -> String {
        let start = position
        while let character = next, !character.isNewline, isWanted(character) { position += 1 }
        return String(text[start..<position])
    }

    package func fault(_ cause: String, remedy: String = "") -> DocumentError {
        DocumentError(line: line, remedy.isEmpty ? cause : "\(cause); \(remedy)")
    }

    /// Reads a number, `true` or `false`.
    package mutating func readWord() throws(DocumentError) -> String {
        let word = takeAll { $0.isLetter || $0.isNumber || "+-._".contains($0) }
        let number = word.replacing("_", with: "")
        guard word == "true" || word == "false" || Double(number) != nil else {
            throw fault("expected a value", remedy: "put strings in quotes")
        }
        return Double(number) == nil ? word : number
    }

    /// Reads the escape sequence after a backslash.
    package mutating func readEscape() throws(DocumentError) -> String {
        guard let character = next else { return "" }
        step()
        switch character {
        case "n": return "\n"
        case "t": return "\t"
        case "r": return "\r"
        case "a": return "\u{7}"
        case "b": return "\u{8}"
        case "f": return "\u{c}"
        case "v": return "\u{b}"
        case "\"", "\\": return String(character)
        case "x", "u", "U":
            let digitCount: Int =
                switch character {
                case "x": 2
                case "u": 4
                default: 8
                }
            let digits = String(text[position...].prefix(digitCount))
            guard let number = UInt32(digits, radix: 16), let scalar = Unicode.Scalar(number) else {
                throw fault("\\\(character) must be followed by a hexadecimal code point")
            }
            position += digits.count
            return String(Character(scalar))
        default:
            throw fault(
                "unknown escape sequence \\\(character)", remedy: "write \\\\ for a backslash")
        }
    }
}
