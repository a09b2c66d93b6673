import MartletTextDecoding

/// Parses `.properties` files as `java.util.Properties.load(Reader)` does, and splits them at
/// Spring's separator `#---`.
struct PropertiesParser {
    /// The assignments between two separators, in order.
    struct Part {
        var members: [DocumentNode.Member] = []
        /// Whether the separator before it directly follows or precedes a comment.
        var isNextToComment: Bool = false
    }

    /// A byte of a logical line, with the physical line that it came from.
    private typealias Unit = (byte: UInt8, line: Int)

    private static let backslash = UInt8(ascii: "\\")

    private var cursor: TextCursor
    private var parts: [Part] = [Part()]
    private var lastCommentLine: Int?

    private init(_ text: [UInt8]) { cursor = TextCursor(text) }

    /// Parses the output of `DocumentText.decode`.
    static func parse(_ text: [UInt8]) throws(DocumentError) -> [Part] {
        var parser = PropertiesParser(text)
        while parser.cursor.next != nil {
            let units = parser.logicalLine()
            guard let first = units.first else { continue }
            parser.parts[parser.parts.count - 1].members.append(
                try assignment(units, line: first.line))
        }
        return parser.parts
    }

    /// Reads what follows a comment mark.
    private mutating func comment(isIndented: Bool) {
        let text = cursor.take { $0 != 0x0a }
        if !isIndented, text.starts(with: "---".utf8), text.dropFirst(3).allSatisfy(\.isBlank) {
            parts.append(Part(isNextToComment: lastCommentLine == cursor.line - 1))
        } else {
            lastCommentLine = cursor.line
            if parts[parts.count - 1].members.isEmpty {
                parts[parts.count - 1].isNextToComment = true
            }
        }
        cursor.take()
    }

    /// Joins continuation lines. Empty for a blank line or a comment.
    private mutating func logicalLine() -> [Unit] {
        var units: [Unit] = []
        while true {
            let isIndented = cursor.skipBlanks()
            if units.isEmpty, cursor.take("#") || cursor.take("!") {
                comment(isIndented: isIndented)
                return []
            }
            let line = cursor.line
            let bytes = cursor.take { $0 != 0x0a }
            cursor.take()
            units += bytes.lazy.map { ($0, line) }
            let backslashes = bytes.reversed().prefix { $0 == Self.backslash }.count
            if backslashes.isMultiple(of: 2) { return units }
            units.removeLast()
        }
    }

    private static func assignment(_ units: [Unit], line: Int) throws(DocumentError)
        -> DocumentNode.Member
    {
        func isSeparator(_ byte: UInt8) -> Bool {
            byte == UInt8(ascii: "=") || byte == UInt8(ascii: ":")
        }
        var end = 0
        while end < units.count, !isSeparator(units[end].byte), !units[end].byte.isBlank {
            end += units[end].byte == backslash ? 2 : 1
        }
        var value = units.dropFirst(end).drop { $0.byte.isBlank }
        if let first = value.first, isSeparator(first.byte) {
            value = value.dropFirst().drop { $0.byte.isBlank }
        }
        return DocumentNode.Member(
            name: String(untrusted: try unescape(units.prefix(end)).utf8),
            text: try unescape(value), line: line)
    }

    private static func unescape(_ units: ArraySlice<Unit>) throws(DocumentError) -> String {
        var rest = units
        var bytes: [UInt8] = []
        while let unit = rest.popFirst() {
            guard unit.byte == backslash, let escaped = rest.popFirst()?.byte else {
                bytes.append(unit.byte)
                continue
            }
            switch escaped {
            case UInt8(ascii: "t"): bytes.append(0x09)
            case UInt8(ascii: "n"): bytes.append(0x0a)
            case UInt8(ascii: "f"): bytes.append(0x0c)
            case UInt8(ascii: "r"): bytes.append(0x0d)
            case UInt8(ascii: "u"): bytes += try scalar(&rest, line: unit.line).utf8
            default: bytes.append(escaped)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Reads what follows `\u`, including the second half of a surrogate pair.
    private static func scalar(_ rest: inout ArraySlice<Unit>, line: Int) throws(DocumentError)
        -> Unicode.Scalar
    {
        var value = try codeUnit(&rest, line: line)
        if 0xd800..<0xdc00 ~= value, rest.prefix(2).map(\.byte) == Array("\\u".utf8) {
            rest = rest.dropFirst(2)
            let low = try codeUnit(&rest, line: line)
            if 0xdc00..<0xe000 ~= low { value = 0x10000 + (value - 0xd800) << 10 + (low - 0xdc00) }
        }
        guard let scalar = Unicode.Scalar(value) else {
            throw DocumentError(
                line: line, "a \\u escape is half of a surrogate pair; add the other half")
        }
        return scalar
    }

    private static func codeUnit(_ rest: inout ArraySlice<Unit>, line: Int) throws(DocumentError)
        -> UInt32
    {
        let digits = String(decoding: rest.prefix(4).map(\.byte), as: UTF8.self)
        guard digits.utf8.count == 4, digits.allSatisfy(\.isHexDigit),
            let value = UInt32(digits, radix: 16)
        else {
            throw DocumentError(
                line: line, "\\u needs four hexadecimal digits; write a backslash as \\\\")
        }
        rest = rest.dropFirst(4)
        return value
    }
}
