extension [UInt8] {
    /// Appends text that may be invalid UTF-8, with some characters replaced.
    ///
    /// - Parameters:
    ///   - isPlain: selects the ASCII characters that are copied without a call of `escape`.
    ///   - escape: the replacement of a character with these bytes; nil to copy it.
    @inline(__always)
    mutating func append(
        _ text: UnsafeRawBufferPointer, isPlain: (UInt8) -> Bool,
        escape: (DecodedCharacter, UnsafeRawBufferPointer) -> String?
    ) {
        var copied: Int = 0
        var offset: Int = 0
        while offset < text.count {
            if isPlain(text[offset]) {
                offset += 1
                continue
            }
            let character = DecodedCharacter(text, at: offset)
            let end: Int = offset + character.size
            if let replacement = escape(character, .init(rebasing: text[offset..<end])) {
                self += UnsafeRawBufferPointer(rebasing: text[copied..<offset])
                self += replacement.utf8
                copied = end
            }
            offset = end
        }
        self += UnsafeRawBufferPointer(rebasing: text[copied...])
    }
}

/// Escapes such as `\x1b`.
package enum HexEscape {
    /// Each byte as `\x` and two digits.
    package static func of(_ bytes: UnsafeRawBufferPointer) -> String {
        String(unsafeUninitializedCapacity: 4 * bytes.count) { text in
            for (index, byte) in bytes.enumerated() {
                text[4 * index] = UInt8(ascii: "\\")
                text[4 * index + 1] = UInt8(ascii: "x")
                text[4 * index + 2] = digit(byte >> 4)
                text[4 * index + 3] = digit(byte & 15)
            }
            return 4 * bytes.count
        }
    }

    private static func digit(_ value: UInt8) -> UInt8 {
        value + (value < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10)
    }
}
