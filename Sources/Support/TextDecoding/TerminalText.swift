/// Escapes text for a terminal, so that other users' text can neither control it nor forge a line.
package enum TerminalText {
    /// The bytes as one line, with control characters and invalid UTF-8 as `\n` or `\x1b`.
    /// Backslashes are kept, so escaping twice changes nothing.
    package static func escaped(_ text: some Sequence<UInt8>) -> String {
        let bytes: [UInt8] = Array(text)
        if bytes.allSatisfy({ $0 >= 0x20 && $0 < 0x7f }) {
            return String(decoding: bytes, as: UTF8.self)
        }
        var line: String = ""
        var offset: Int = 0
        while offset < bytes.count {
            let character = DecodedCharacter(bytes, at: offset)
            switch character.scalar {
            case "\n": line += "\\n"
            case "\r": line += "\\r"
            case "\t": line += "\\t"
            case let scalar where character.isInvalid || isControl(scalar):
                for byte in bytes[offset..<offset + character.size] {
                    line += (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16)
                }
            case let scalar: line.unicodeScalars.append(scalar)
            }
            offset += character.size
        }
        return line
    }

    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x20, 0x7f..<0xa0: true
        // Line separators, bidirectional overrides and the byte order mark.
        case 0x2028...0x202e, 0x2066...0x2069, 0xfeff: true
        // `String.rawBytes` would turn these into arbitrary bytes.
        case 0x10_ff00...: true
        default: false
        }
    }
}
