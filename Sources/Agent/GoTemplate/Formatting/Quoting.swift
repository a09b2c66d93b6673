import MartletTextDecoding

/// Quotes and unquotes Go string literals.
package enum Quoting {
    /// Quotes bytes as a Go string literal. With `isASCII`, all non-ASCII characters are escaped.
    package static func quote(_ text: [UInt8], isASCII: Bool = false) -> [UInt8] {
        GoQuoting.quoted(text, isASCII: isASCII)
    }

    /// Quotes a string for a message.
    package static func quote(_ text: String) -> String {
        String(decoding: quote(Array(text.utf8)), as: UTF8.self)
    }

    /// Quotes a character as a Go rune literal.
    static func quote(_ scalar: UnicodeScalar, isASCII: Bool) -> [UInt8] {
        GoQuoting.quoted(Array(String(scalar).utf8), mark: UInt8(ascii: "'"), isASCII: isASCII)
    }

    /// Describes a character for a message, as in `U+002D '-'`.
    static func name(_ scalar: UnicodeScalar) -> String {
        let number = "U+\(String(scalar.value, radix: 16, digits: 4, uppercase: true))"
        return scalar.isPrintable ? "\(number) '\(scalar)'" : number
    }

    /// The value of a double-quoted or backquoted literal; nil if it is invalid.
    static func unquote(_ quoted: [UInt8]) -> [UInt8]? {
        guard quoted.count >= 2, let mark = quoted.first, quoted.last == mark else { return nil }
        let inner = Array(quoted[1..<quoted.count - 1])
        if mark == UInt8(ascii: "`") { return inner.filter { $0 != UInt8(ascii: "\r") } }
        var text: [UInt8] = []
        var offset = 0
        while offset < inner.count {
            guard let piece = piece(of: inner, at: &offset, mark: mark) else { return nil }
            text += piece.bytes
        }
        return text
    }

    /// The code point of a rune literal.
    static func character(_ quoted: [UInt8]) throws(Failure) -> UInt32 {
        let inner = Array(quoted.dropFirst().dropLast())
        var offset = 0
        guard !inner.isEmpty, let piece = piece(of: inner, at: &offset, mark: UInt8(ascii: "'"))
        else { throw Failure("invalid syntax") }
        guard offset == inner.count else {
            let text = String(decoding: quoted, as: UTF8.self)
            throw Failure("malformed character constant: \(text)")
        }
        return piece.number
    }

    /// Decodes one character or escape sequence.
    private static func piece(
        of text: [UInt8], at offset: inout Int, mark: UInt8
    ) -> (bytes: [UInt8], number: UInt32)? {
        let first = text[offset]
        guard first == UInt8(ascii: "\\") else {
            guard first != mark, first != UInt8(ascii: "\n") else { return nil }
            let character = DecodedCharacter(text, at: offset)
            defer { offset += character.size }
            return (Array(text[offset..<offset + character.size]), character.scalar.value)
        }
        guard offset + 1 < text.count else { return nil }
        let letter = text[offset + 1]
        offset += 2
        switch letter {
        case UInt8(ascii: "a"): return ([7], 7)
        case UInt8(ascii: "b"): return ([8], 8)
        case UInt8(ascii: "f"): return ([12], 12)
        case UInt8(ascii: "n"): return ([10], 10)
        case UInt8(ascii: "r"): return ([13], 13)
        case UInt8(ascii: "t"): return ([9], 9)
        case UInt8(ascii: "v"): return ([11], 11)
        case UInt8(ascii: "\\"), mark: return ([letter], UInt32(letter))
        case UInt8(ascii: "x"): return byte(text, at: &offset, digits: 2, radix: 16)
        case UInt8(ascii: "0")...UInt8(ascii: "7"):
            offset -= 1
            return byte(text, at: &offset, digits: 3, radix: 8)
        case UInt8(ascii: "u"), UInt8(ascii: "U"):
            let digits = letter == UInt8(ascii: "u") ? 4 : 8
            guard let value = number(text, at: &offset, digits: digits, radix: 16),
                let scalar = UnicodeScalar(value)
            else { return nil }
            return (Array(String(scalar).utf8), value)
        default: return nil
        }
    }

    private static func byte(
        _ text: [UInt8], at offset: inout Int, digits: Int, radix: Int
    ) -> (bytes: [UInt8], number: UInt32)? {
        guard let value = number(text, at: &offset, digits: digits, radix: radix), value < 256
        else { return nil }
        return ([UInt8(value)], value)
    }

    private static func number(
        _ text: [UInt8], at offset: inout Int, digits: Int, radix: Int
    ) -> UInt32? {
        guard offset + digits <= text.count else { return nil }
        let written = text[offset..<offset + digits]
        offset += digits
        guard written.allSatisfy({ $0 != UInt8(ascii: "+") && $0 != UInt8(ascii: "-") }) else {
            return nil
        }
        return UInt32(String(decoding: written, as: UTF8.self), radix: radix)
    }
}
