/// Parses `.env` files in the syntax that Docker Compose and python-dotenv share.
struct DotenvParser {
    private static let escapes: [Unicode.Scalar: UInt8] = [
        "a": 0x07, "b": 0x08, "t": 0x09, "n": 0x0a, "v": 0x0b, "f": 0x0c, "r": 0x0d, "\"": 0x22,
        "$": 0x24, "\\": 0x5c,
    ]

    private var cursor: TextCursor
    /// The value that is being read: its finished parts, and the text after them.
    private var parts: [DotenvAssignment.Part] = []
    private var value: [UInt8] = []

    private init(_ text: [UInt8]) { cursor = TextCursor(text) }

    /// Parses the output of `DocumentText.decode` into assignments, in order.
    static func parse(_ text: [UInt8]) throws(DocumentError) -> [DotenvAssignment] {
        var parser = DotenvParser(text)
        var assignments: [DotenvAssignment] = []
        while parser.cursor.next != nil {
            parser.cursor.skipBlanks()
            if !parser.isAtEndOfStatement { assignments.append(try parser.assignment()) }
            parser.cursor.skipLine()
        }
        return assignments
    }

    private var isAtEndOfStatement: Bool {
        cursor.isAtEndOfLine || cursor.next == UInt8(ascii: "#")
    }

    private func failure(_ reason: String) -> DocumentError {
        DocumentError(line: cursor.line, reason)
    }

    private mutating func assignment() throws(DocumentError) -> DotenvAssignment {
        let line = cursor.line
        var name = takeName()
        if name.elementsEqual("export".utf8), cursor.next != UInt8(ascii: "=") { name = takeName() }
        guard !name.isEmpty, cursor.take("=") else {
            throw failure("expected NAME=value; begin a comment with #, and quote multiline values")
        }
        let followsBlank = cursor.skipBlanks()
        parts = []
        value = []
        if let quote = cursor.next, quote == UInt8(ascii: "'") || quote == UInt8(ascii: "\"") {
            try readQuoted(by: quote)
        } else if !(followsBlank && isAtEndOfStatement) {
            try readUnquoted()
        }
        return DotenvAssignment(name: Array(name), parts: parts + [.text(value)], line: line)
    }

    private mutating func takeName() -> ArraySlice<UInt8> {
        let name = cursor.take { Self.isWord($0) || $0 >= 0x80 || ".-[]".utf8.contains($0) }
        cursor.skipBlanks()
        return name
    }

    private static func isWord(_ byte: UInt8) -> Bool {
        0x30...0x39 ~= byte || 0x61...0x7a ~= byte | 0x20 || byte == UInt8(ascii: "_")
    }

    // MARK: - Values

    /// Reads an unquoted value, which ends at the end of the line or at a `#` after a blank.
    private mutating func readUnquoted() throws(DocumentError) {
        while true {
            let blanks = cursor.take(while: \.isBlank)
            if cursor.isAtEndOfLine { return }
            if !blanks.isEmpty, isAtEndOfStatement { return }
            value += blanks
            if cursor.take("$") {
                try readReference()
            } else if let byte = cursor.take() {
                value.append(byte)
            }
        }
    }

    private mutating func readQuoted(by quote: UInt8) throws(DocumentError) {
        let firstLine = cursor.line
        let isLiteral = quote == UInt8(ascii: "'")
        cursor.take()
        while let byte = cursor.take() {
            if byte == quote {
                cursor.skipBlanks()
                guard !isAtEndOfStatement else { return }
                throw DocumentError(
                    line: firstLine,
                    cursor.line == firstLine
                        ? "text follows the closing quote; escape the quote with a backslash"
                        : "the quote is not closed before the one in line \(cursor.line); close it")
            } else if byte == UInt8(ascii: "\\"), let escaped = cursor.take() {
                let meaning = isLiteral ? nil : Self.escapes[Unicode.Scalar(escaped)]
                value += escaped == quote ? [quote] : meaning.map { [$0] } ?? [byte, escaped]
            } else if byte == UInt8(ascii: "$"), !isLiteral {
                try readReference()
            } else {
                value.append(byte)
            }
        }
        throw DocumentError(line: firstLine, "the quote is never closed; close it")
    }

    // MARK: - References

    /// Reads what follows a `$`.
    private mutating func readReference() throws(DocumentError) {
        let isBraced: Bool = cursor.take("{")
        let name = Array(cursor.take(while: Self.isWord))
        // Unless it names a variable, a `$` without braces is likely part of a password.
        var fallback: [UInt8]? = isBraced ? nil : [UInt8(ascii: "$")] + name
        let replacesEmpty: Bool = isBraced && cursor.take(":")
        if isBraced {
            if cursor.take("-") { fallback = Array(cursor.take { !"}{\"\n".utf8.contains($0) }) }
            guard !name.isEmpty, fallback != nil || !replacesEmpty, cursor.take("}") else {
                throw failure(
                    "expected ${NAME} or ${NAME:-default}; put a literal value in single quotes")
            }
        }
        parts += [
            .text(value),
            .reference(.init(name: name, fallback: fallback, replacesEmpty: replacesEmpty)),
        ]
        value = []
    }
}
