/// Escapes text for a terminal, so that other users' text can neither control it nor forge a line.
package enum TerminalText {
    /// The bytes as one line, with control characters and invalid UTF-8 as `\n` or `\x1b`.
    /// Backslashes are kept, so escaping twice changes nothing.
    package static func escaped(_ text: some Sequence<UInt8>) -> String {
        Array(text).withUnsafeBytes(escaped(buffer:))
    }

    package static func escaped(buffer: UnsafeRawBufferPointer) -> String {
        var line: [UInt8] = []
        append(buffer, to: &line)
        return String(decoding: line, as: UTF8.self)
    }

    /// Appends what `escaped` returns.
    package static func append(_ text: UnsafeRawBufferPointer, to out: inout [UInt8]) {
        out.append(text) {
            $0 >= 0x20 && $0 < 0x7f
        } escape: { character, bytes in
            switch character.scalar {
            case "\n": "\\n"
            case "\r": "\\r"
            case "\t": "\\t"
            case let scalar: character.isInvalid || isControl(scalar) ? HexEscape.of(bytes) : nil
            }
        }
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
