import MartletTextDecoding

/// The percent encoding of `grpc-message` (gRPC over HTTP/2, "Responses").
package enum PercentCoding {
    /// Longer text is truncated, because many clients accept only 8 KiB of headers in total.
    static let maximumEncodedBytes = 4_096

    /// Keeps printable ASCII except '%'; every other byte becomes %XX.
    package static func encode(_ text: String) -> String {
        let encoded: String = PercentEncoding.encode(text.utf8.prefix(maximumEncodedBytes)) {
            $0 < 0x20 || $0 > 0x7e || $0 == UInt8(ascii: "%")
        }
        guard encoded.utf8.count > maximumEncodedBytes else { return encoded }
        let kept: Substring = encoded.prefix(maximumEncodedBytes)
        return String(kept[..<(kept.suffix(2).firstIndex(of: "%") ?? kept.endIndex)])
    }

    /// Decodes percent escapes. An invalid escape is left as it is.
    package static func decode(_ text: String) -> String {
        guard text.utf8.contains(UInt8(ascii: "%")) else { return text }
        return String(decoding: PercentEncoding.decode(text.utf8), as: UTF8.self)
    }
}
