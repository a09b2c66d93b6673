/// The scanning that the TOML and HCL parsers share: a cursor, literals and escape sequences.
protocol TextReading {
    var text: [Character] { get }
    var place: Int { get set }
    /// The 1-based line.
    var line: Int { get set }
}

extension TextReading {
    /// Decodes a file, dropping the byte order mark that editors on Windows add.
    static func characters(of bytes: [UInt8]) throws(FileFault) -> [Character] {
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw FileFault(cause: "the file is not valid UTF-8", remedy: "save the file as UTF-8")
        }
        let characters = Array(text)
        return characters.first == "\u{feff}" ? Array(characters.dropFirst()) : characters
    }

    var next: Character? { place < text.count ? text[place] : nil }

    mutating func step() {
        if text[place].isNewline { line += 1 }
        place += 1
    }

    mutating func take(_ letter: Character) -> Bool {
        guard next == letter else { return false }
        place += 1
        return true
    }

    /// Consumes matching characters, stopping at the end of the line.
    mutating func takeAll(where isWanted: (Character) -> Bool) -> String {
        let start = place
        while let letter = next, !letter.isNewline, isWanted(letter) { place += 1 }
        return String(text[start..<place])
    }

    func fault(_ cause: String, remedy: String = "") -> FileFault {
        FileFault(line: line, cause: cause, remedy: remedy)
    }

    /// Reads a number, `true` or `false`.
    mutating func readWord() throws(FileFault) -> String {
        let word = takeAll { $0.isLetter || $0.isNumber || "+-._".contains($0) }
        let number = word.replacing("_", with: "")
        guard word == "true" || word == "false" || Double(number) != nil else {
            throw fault("expected a value", remedy: "put strings in quotes")
        }
        return Double(number) == nil ? word : number
    }

    /// Reads the escape sequence after a backslash.
    mutating func readEscape() throws(FileFault) -> String {
        guard let letter = next else { return "" }
        step()
        switch letter {
        case "n": return "\n"
        case "t": return "\t"
        case "r": return "\r"
        case "a": return "\u{7}"
        case "b": return "\u{8}"
        case "f": return "\u{c}"
        case "v": return "\u{b}"
        case "\"", "\\": return String(letter)
        case "x", "u", "U":
            let digits = String(text[place...].prefix(letter == "x" ? 2 : letter == "u" ? 4 : 8))
            guard let number = UInt32(digits, radix: 16), let scalar = Unicode.Scalar(number) else {
                throw fault("\\\(letter) must be followed by a hexadecimal code point")
            }
            place += digits.count
            return String(Character(scalar))
        default:
            throw fault("unknown escape sequence \\\(letter)", remedy: "write \\\\ for a backslash")
        }
    }
}
