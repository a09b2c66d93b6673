/// String and rune literals as Go's `%q` writes them.
package enum GoQuoting {
    /// The bytes between two marks. With `isASCII`, all other characters are escaped.
    package static func quoted(
        _ text: [UInt8], mark: UInt8 = UInt8(ascii: "\""), isASCII: Bool = false
    ) -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(text.count + 2)
        out.append(mark)
        text.withUnsafeBytes { text in
            out.append(text) {
                $0 >= 0x20 && $0 < 0x7f && $0 != mark && $0 != UInt8(ascii: "\\")
            } escape: { character, bytes in
                switch character.scalar {
                case UnicodeScalar(mark), "\\": "\\\(character.scalar)"
                case "\u{7}": "\\a"
                case "\u{8}": "\\b"
                case "\t": "\\t"
                case "\n": "\\n"
                case "\u{b}": "\\v"
                case "\u{c}": "\\f"
                case "\r": "\\r"
                case _ where character.size == 1: HexEscape.of(bytes)
                case let scalar where scalar.isPrintable && !isASCII: nil
                case let scalar:
                    (character.size < 4 ? "\\u" : "\\U")
                        + String(UInt64(scalar.value) | 1 << 32, radix: 16)
                        .suffix(character.size < 4 ? 4 : 8)
                }
            }
        }
        out.append(mark)
        return out
    }
}
