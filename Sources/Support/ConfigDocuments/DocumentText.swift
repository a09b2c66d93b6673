import MartletTextDecoding

/// The form of a document that the parsers read.
package enum DocumentText {
    /// Returns UTF-8 with LF line endings and without a byte-order mark.
    package static func decode(_ bytes: [UInt8], as encoding: TextEncoding? = nil)
        throws(DocumentError) -> [UInt8]
    {
        do throws(TextError) {
            return withLineFeeds(try (encoding ?? .utf8).decode(bytes))
        } catch {
            var fault = DocumentError(line: error.line, "\(error)")
            fault.isAboutEncoding = encoding == nil
            throw fault
        }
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
}
