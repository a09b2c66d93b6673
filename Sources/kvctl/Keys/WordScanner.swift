import MartletClientCommand
import MartletSettings

/// Splits words as etcdctl does: unquoted, literal in single quotes, or with Go's escapes in double
/// quotes.
struct WordScanner {
    private let bytes: [UInt8]
    private var position = 0

    init(_ text: String) {
        bytes = text.rawBytes
    }

    var isAtEnd: Bool {
        mutating get {
            skipSpace()
            return position == bytes.count
        }
    }

    mutating func skip(_ character: Unicode.Scalar) -> Bool {
        skipSpace()
        guard position < bytes.count, bytes[position] == UInt8(ascii: character) else {
            return false
        }
        position += 1
        return true
    }

    /// The characters up to the next space or quote.
    mutating func mark() -> String {
        skipSpace()
        let start = position
        while position < bytes.count, !Self.isSpace(bytes[position]),
            bytes[position] != UInt8(ascii: "\"")
        {
            position += 1
        }
        return String(decoding: bytes[start..<position], as: UTF8.self)
    }

    /// The next word, or nil at the end.
    mutating func word() throws(CommandFailure) -> [UInt8]? {
        skipSpace()
        guard position < bytes.count else { return nil }
        if bytes[position] == UInt8(ascii: "'") {
            guard let end = bytes[(position + 1)...].firstIndex(of: UInt8(ascii: "'")) else {
                throw .usage("unterminated single quote")
            }
            defer { position = end + 1 }
            return Array(bytes[(position + 1)..<end])
        }
        if let text = try quoted() { return text }
        let start = position
        while position < bytes.count, !Self.isSpace(bytes[position]) { position += 1 }
        return Array(bytes[start..<position])
    }

    /// The content of the next double-quoted string; nil if none follows.
    mutating func quoted() throws(CommandFailure) -> [UInt8]? {
        skipSpace()
        guard position < bytes.count, bytes[position] == UInt8(ascii: "\"") else { return nil }
        position += 1
        var content: [UInt8] = []
        while position < bytes.count {
            let byte = bytes[position]
            position += 1
            if byte == UInt8(ascii: "\"") { return content }
            content += byte == UInt8(ascii: "\\") ? try escape() : [byte]
        }
        throw .usage("unterminated double quote")
    }

    private mutating func escape() throws(CommandFailure) -> [UInt8] {
        guard position < bytes.count else { throw .usage("the line ends with a backslash") }
        let byte = bytes[position]
        position += 1
        switch byte {
        case UInt8(ascii: "n"): return [0x0a]
        case UInt8(ascii: "t"): return [0x09]
        case UInt8(ascii: "r"): return [0x0d]
        case UInt8(ascii: "a"): return [0x07]
        case UInt8(ascii: "b"): return [0x08]
        case UInt8(ascii: "f"): return [0x0c]
        case UInt8(ascii: "v"): return [0x0b]
        case UInt8(ascii: "\\"), UInt8(ascii: "\""), UInt8(ascii: "'"): return [byte]
        case UInt8(ascii: "x"): return [UInt8(try number(digits: 2, radix: 16) & 0xff)]
        case UInt8(ascii: "u"), UInt8(ascii: "U"):
            let value = try number(digits: byte == UInt8(ascii: "u") ? 4 : 8, radix: 16)
            guard let scalar = Unicode.Scalar(value) else {
                throw .usage("an escape is not a valid Unicode code point")
            }
            return Array(String(Character(scalar)).utf8)
        case UInt8(ascii: "0")...UInt8(ascii: "7"):
            position -= 1
            return [UInt8(try number(digits: 3, radix: 8) & 0xff)]
        default:
            throw .usage("a backslash starts an unknown escape")
        }
    }

    private mutating func number(digits: Int, radix: Int) throws(CommandFailure) -> UInt32 {
        guard position + digits <= bytes.count,
            let value = UInt32(
                String(decoding: bytes[position..<position + digits], as: UTF8.self),
                radix: radix)
        else { throw .usage("an escape has too few digits") }
        position += digits
        return value
    }

    private mutating func skipSpace() {
        while position < bytes.count, Self.isSpace(bytes[position]) { position += 1 }
    }

    private static func isSpace(_ byte: UInt8) -> Bool {
        byte == 0x20 || (0x09...0x0d).contains(byte)
    }
}
