import MartletTextDecoding

/// Normalizes the encodings and line endings in which editors save files.
package enum DocumentText {
    /// Returns UTF-8 with LF line endings and without a byte-order mark. Accepts UTF-8 and, with a
    /// byte-order mark, UTF-16. Other text is converted from `fallback`.
    package static func decode(_ bytes: [UInt8], fallback: TextEncoding? = nil)
        throws(DocumentError) -> [UInt8]
    {
        var text = bytes
        if bytes.starts(with: [0xff, 0xfe]) || bytes.starts(with: [0xfe, 0xff]) {
            text = try fromUTF16(bytes)
        } else if let fallback, !bytes.starts(with: [0xef, 0xbb, 0xbf]),
            bytes.contains(0) || String(validating: bytes, as: UTF8.self) == nil
        {
            text = try fallback.decode(bytes)
        }
        if text.starts(with: [0xef, 0xbb, 0xbf]) { text.removeFirst(3) }
        text = withLineFeeds(text)
        var line = 1
        for character in Characters(text) {
            if character.scalar == "\n" { line += 1 }
            // UTF-16 without a byte-order mark is valid UTF-8 with zero bytes.
            if character.isInvalid || character.scalar == "\0" { throw notUTF8(line: line) }
        }
        return text
    }

    private static func notUTF8(line: Int) -> DocumentError {
        var error = DocumentError(line: line, "the text is not UTF-8; save the file as UTF-8")
        error.isAboutEncoding = true
        return error
    }

    private static func withLineFeeds(_ text: [UInt8]) -> [UInt8] {
        guard text.contains(0x0d) else { return text }
        var result: [UInt8] = []
        result.reserveCapacity(text.count)
        var previous: UInt8 = 0
        for byte in text {
            if byte != 0x0a || previous != 0x0d { result.append(byte == 0x0d ? 0x0a : byte) }
            previous = byte
        }
        return result
    }

    private static func fromUTF16(_ bytes: [UInt8]) throws(DocumentError) -> [UInt8] {
        let high = bytes[0] == 0xfe ? 0 : 1
        let units = stride(from: 0, to: bytes.count - 1, by: 2).lazy.map {
            UInt16(bytes[$0 + high]) << 8 | UInt16(bytes[$0 + 1 - high])
        }
        var text: [UInt8] = []
        let isInvalid = transcode(
            units.makeIterator(), from: UTF16.self, to: UTF8.self, stoppingOnError: true
        ) { text.append($0) }
        guard !isInvalid, bytes.count.isMultiple(of: 2) else {
            throw notUTF8(line: text.count { $0 == 0x0a } + 1)
        }
        return text
    }
}
