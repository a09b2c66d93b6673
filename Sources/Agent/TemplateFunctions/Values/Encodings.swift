import MartletByteCoding
import MartletGoTemplate

/// Base64 and hexadecimal encoding.
enum Encodings {
    /// Decodes base64 in the standard or URL-safe alphabet.
    static func decode(_ text: [UInt8]) throws(Failure) -> [UInt8] {
        guard let bytes = Base64.decode(text) else {
            throw Failure(
                "the string is not valid base64; use letters, digits, + and /, with = as padding")
        }
        return bytes
    }

    /// Encodes each byte as two hexadecimal digits.
    static func hexadecimal(_ bytes: some Sequence<UInt8>) -> String {
        bytes.map { String($0, radix: 16, digits: 2) }.joined()
    }
}
