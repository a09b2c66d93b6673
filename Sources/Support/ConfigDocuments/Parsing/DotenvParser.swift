/// Parses `.env` files in the syntax that Docker Compose and python-dotenv share.
///
/// References to variables resolve against earlier lines only: the process environment of the
/// reader has nothing to do with the document.
struct DotenvParser {
    /// How `${NAME}` is handled if no earlier line sets NAME.
    enum UndefinedVariables {
        case reject
        /// For syntax checks: the application's environment may define it.
        case allow
    }

    /// The limit on the total size of all substitutions in a file.
    static let maxSubstitutedBytes: Int = 4 << 20

    private static let escapes: [Unicode.Scalar: UInt8] = [
        "a": 0x07, "b": 0x08, "t": 0x09, "n": 0x0a, "v": 0x0b, "f": 0x0c, "r": 0x0d, "\"": 0x22,
        "$": 0x24, "\\": 0x5c,
    ]

    private var cursor: TextCursor
    private let undefinedVariables: UndefinedVariables
    private var variables: [ArraySlice<UInt8>: [UInt8]] = [:]
    private var substitutedBytes: Int = 0

    private init(_ text: [UInt8], _ undefinedVariables: UndefinedVariables) {
        cursor = TextCursor(text)
        self.undefinedVariables = undefinedVariables
    }

    /// Parses the output of `DocumentText.decode` into assignments, in order.
    static func parse(_ text: [UInt8], undefinedVariables: UndefinedVariables)
        throws(DocumentError) -> [DocumentNode.Member]
    {
        var parser = DotenvParser(text, undefinedVariables)
        var members: [DocumentNode.Member] = []
        while parser.cursor.next != nil {
            parser.cursor.skipBlanks()
            if !parser.isAtEndOfStatement { members.append(try parser.assignment()) }
            parser.cursor.skipLine()
        }
        return members
    }

    private var isAtEndOfStatement: Bool {
        cursor.isAtEndOfLine || cursor.next == UInt8(ascii: "#")
    }

    private func failure(_ reason: String) -> DocumentError {
        DocumentError(line: cursor.line, reason)
    }

    private mutating func assignment() throws(DocumentError) -> DocumentNode.Member {
        let line = cursor.line
        var name = takeName()
        if name.elementsEqual("export".utf8), cursor.next != UInt8(ascii: "=") { name = takeName() }
        guard !name.isEmpty, cursor.take("=") else {
            throw failure("expected NAME=value; begin a comment with #, and quote multiline values")
        }
        let followsBlank = cursor.skipBlanks()
        let value: [UInt8]
        if let quote = cursor.next, quote == UInt8(ascii: "'") || quote == UInt8(ascii: "\"") {
            value = try quoted(by: quote)
        } else {
            value = followsBlank && isAtEndOfStatement ? [] : try unquoted()
        }
        variables[name] = value
        return DocumentNode.Member(
            name: String(decoding: name, as: UTF8.self),
            text: String(decoding: value, as: UTF8.self), line: line)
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
    private mutating func unquoted() throws(DocumentError) -> [UInt8] {
        var value: [UInt8] = []
        while true {
            let blanks = cursor.take(while: \.isBlank)
            if cursor.isAtEndOfLine || !blanks.isEmpty && isAtEndOfStatement { return value }
            value += blanks
            if cursor.take("$") {
                value += try reference()
            } else if let byte = cursor.take() {
                value.append(byte)
            }
        }
    }

    private mutating func quoted(by quote: UInt8) throws(DocumentError) -> [UInt8] {
        let firstLine = cursor.line
        let isLiteral = quote == UInt8(ascii: "'")
        cursor.take()
        var value: [UInt8] = []
        while let byte = cursor.take() {
            if byte == quote {
                cursor.skipBlanks()
                guard !isAtEndOfStatement else { return value }
                throw DocumentError(
                    line: firstLine,
                    cursor.line == firstLine
                        ? "text follows the closing quote; escape the quote with a backslash"
                        : "the quote is not closed before the one in line \(cursor.line); close it")
            } else if byte == UInt8(ascii: "\\"), let escaped = cursor.take() {
                let meaning = isLiteral ? nil : Self.escapes[Unicode.Scalar(escaped)]
                value += escaped == quote ? [quote] : meaning.map { [$0] } ?? [byte, escaped]
            } else if byte == UInt8(ascii: "$"), !isLiteral {
                value += try reference()
            } else {
                value.append(byte)
            }
        }
        throw DocumentError(line: firstLine, "the quote is never closed; close it")
    }

    // MARK: - References

    /// Reads what follows a `$`, and returns its replacement.
    private mutating func reference() throws(DocumentError) -> [UInt8] {
        let value: [UInt8]
        if cursor.take("{") {
            value = try bracedReference()
        } else {
            // Unless it names a variable of this file, the `$` is likely part of a password.
            let name = cursor.take(while: Self.isWord)
            guard let defined = variables[name] else { return [UInt8(ascii: "$")] + name }
            value = defined
        }
        substitutedBytes += value.count
        guard substitutedBytes <= Self.maxSubstitutedBytes else {
            throw failure("references expand to over \(Self.maxSubstitutedBytes) bytes; use fewer")
        }
        return value
    }

    private mutating func bracedReference() throws(DocumentError) -> [UInt8] {
        let name = cursor.take(while: Self.isWord)
        let replacesEmpty = cursor.take(":")
        var fallback: [UInt8]?
        if cursor.take("-") { fallback = Array(cursor.take { !"}{\"\n".utf8.contains($0) }) }
        guard !name.isEmpty, fallback != nil || !replacesEmpty, cursor.take("}") else {
            throw failure(
                "expected ${NAME} or ${NAME:-default}; put a literal value in single quotes")
        }
        if let value = variables[name], !(value.isEmpty && replacesEmpty) { return value }
        guard fallback != nil || undefinedVariables == .allow else {
            throw failure(
                "${…} refers to a variable that no earlier line sets; set it, write "
                    + "${NAME:-default}, or put a literal value in single quotes")
        }
        return fallback ?? []
    }
}
