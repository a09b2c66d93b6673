import MartletTextDecoding

/// Parses TOML 1.0. Numbers and dates keep their spelling, except for underscores.
struct TOMLReader: TextScanner {
    /// The limit on the parts of a dotted name, and on the nesting of arrays and inline tables.
    private static let maxDepth: Int = 32

    let text: [Character]
    var position = 0
    var line = 1

    private init(_ text: [Character]) { self.text = text }

    /// Parses the output of `DocumentText.decode`.
    static func parse(_ text: [UInt8]) throws(DocumentError) -> DocumentNode {
        // One character per scalar, so that a combining accent cannot merge with a quote.
        let scalars = String(decoding: text, as: UTF8.self).unicodeScalars
        var reader = TOMLReader(scalars.map(Character.init))
        return try reader.readFile()
    }

    // MARK: - Tables

    private mutating func readFile() throws(DocumentError) -> DocumentNode {
        let root = TOMLTable(line: 1)
        var table: TOMLTable = root
        while skipSpaceAndLines() {
            if take("[") {
                let isElement = take("[")
                let name = try readName()
                guard take("]"), !isElement || take("]") else {
                    throw fault("expected ] after the table name")
                }
                table =
                    isElement
                    ? try root.appendTable(name, line: line) : try root.beginTable(name, line: line)
            } else {
                try readAssignment(into: table, depth: 0)
            }
            skipSpace()
            guard next == nil || next == "\n" || next == "#" else {
                throw fault("expected the end of the line")
            }
        }
        return root.node
    }

    private mutating func readAssignment(into table: TOMLTable, depth: Int) throws(DocumentError) {
        let name = try readName()
        guard take("=") else { throw fault("expected = after the name") }
        try table.set(name, to: readValue(depth: depth + name.count - 1))
    }

    private mutating func readName() throws(DocumentError) -> [String] {
        var parts: [String] = []
        repeat {
            skipSpace()
            if next == "\"" || next == "'" {
                let part: String = try readString()
                do { parts.append(try UntrustedText.accept(part)) } catch {
                    throw fault("the name has \(error)")
                }
            } else {
                let part = takeAll {
                    $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_" || $0 == "-")
                }
                guard !part.isEmpty else { throw fault("expected a name") }
                parts.append(part)
            }
            skipSpace()
            guard parts.count <= Self.maxDepth else {
                throw fault("the name has more than \(Self.maxDepth) dotted parts")
            }
        } while take(".")
        return parts
    }

    // MARK: - Values

    private mutating func readValue(depth: Int) throws(DocumentError) -> DocumentNode {
        skipSpace()
        let start = line
        guard let first = next else { throw fault("expected a value at the end of the file") }
        guard depth < Self.maxDepth else { throw fault("values are nested too deeply") }
        switch first {
        case "\"", "'": return DocumentNode(content: .text(try readString()), line: start)
        case "[":
            var elements: [DocumentNode] = []
            try readElements(until: "]") { (reader) throws(DocumentError) in
                elements.append(try reader.readValue(depth: depth + 1))
            }
            return DocumentNode(content: .list(elements), line: start)
        case "{":
            let table = TOMLTable(line: start)
            try readElements(until: "}") { (reader) throws(DocumentError) in
                try reader.readAssignment(into: table, depth: depth + 1)
            }
            return table.node
        default: return DocumentNode(content: .text(try readLiteral()), line: start)
        }
    }

    /// Reads the comma-separated elements after an opening bracket.
    private mutating func readElements(
        until end: Character, _ readElement: (inout TOMLReader) throws(DocumentError) -> Void
    ) throws(DocumentError) {
        position += 1
        while true {
            guard skipSpaceAndLines() else { throw fault("expected \(end) before the end") }
            if take(end) { return }
            try readElement(&self)
            guard skipSpaceAndLines(), take(",") || next == end else {
                throw fault("expected a comma or \(end)")
            }
        }
    }

    /// Reads a date, a time, a number or a boolean.
    private mutating func readLiteral() throws(DocumentError) -> String {
        func isNext(_ pattern: String) -> Bool {
            text[position...].starts(with: pattern) { $1 == "9" ? $0.isNumber : $0 == $1 }
        }
        if isNext("0o") || isNext("0b") {
            return takeAll { $0.isNumber || "ob_".contains($0) }.replacing("_", with: "")
        }
        guard isNext("9999-99-99") || isNext("99:99") else { return try readWord() }
        let start = position
        if isNext("9999-99-99 99:") { position += "9999-99-99 ".count }
        _ = takeAll { $0.isNumber || "+-:.TtZz".contains($0) }
        return String(text[start..<position])
    }

    private mutating func readString() throws(DocumentError) -> String {
        let start = line
        let quote = text[position]
        let isLong = text[position...].starts(with: [quote, quote, quote])
        position += isLong ? 3 : 1
        // A newline directly after the opening quotes is not part of the string.
        if isLong, next == "\n" { step() }
        var result = ""
        while let character = next {
            if character == quote, !isLong || text[position...].starts(with: [quote, quote, quote])
            {
                position += isLong ? 3 : 1
                // Up to two quotes can precede the closing ones.
                for _ in 0..<2 where isLong && take(quote) { result.append(quote) }
                return result
            }
            guard isLong || character != "\n" else { break }
            step()
            guard character == "\\", quote == "\"" else {
                result.append(character)
                continue
            }
            // A backslash at the end of a line continues the string after the next line's
            // indentation.
            if isLong, text[position...].first(where: { $0 != " " && $0 != "\t" }) == "\n" {
                while next?.isWhitespace == true { step() }
            } else {
                result += try readEscape()
            }
        }
        throw DocumentError(line: start, "the string that begins here is not closed")
    }

    // MARK: - Whitespace

    private mutating func skipSpace() {
        while next == " " || next == "\t" { position += 1 }
    }

    /// Skips whitespace and comments; returns false at the end of the file.
    private mutating func skipSpaceAndLines() -> Bool {
        while let character = next {
            if character == "#" {
                while next != nil, next != "\n" { position += 1 }
            } else if character == " " || character == "\t" || character == "\n" {
                step()
            } else {
                return true
            }
        }
        return false
    }
}
