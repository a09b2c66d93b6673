import MartletTextDecoding

/// The percent encoding of `grpc-message` (gRPC over HTTP/2, "Responses").
package enum PercentCoding {
    /// Longer text is truncated, because many clients accept only 8 KiB of headers in total.
    static let maximumEncodedBytes = 4_096

    /// Keeps printable ASCII except '%'; every other byte becomes %XX.
    static func encode(_ text: String) -> [UInt8] {
        let digits = Array("0123456789ABCDEF".utf8)
        var encoded: [UInt8] = []
        encoded.reserveCapacity(text.utf8.count)
        for byte in text.utf8 {
            guard encoded.count + 3 <= maximumEncodedBytes else { break }
            if byte >= 0x20, byte <= 0x7e, byte != UInt8(ascii: "%") {
                encoded.append(byte)
            } else {
                encoded.append(UInt8(ascii: "%"))
                encoded.append(digits[Int(byte >> 4)])
                encoded.append(digits[Int(byte & 0xf)])
            }
        }
        return encoded
    }

    /// Returns the encoded text as a header value.
    package static func header(_ text: String) -> String {
        String(decoding: encode(text), as: UTF8.self)
    }

    /// Decodes percent escapes. An invalid escape is left as it is.
    package static func decode(_ text: String) -> String {
        guard text.utf8.contains(UInt8(ascii: "%")) else { return text }
        return String(decoding: PercentDecoding.decode(text.utf8), as: UTF8.self)
    }
}
