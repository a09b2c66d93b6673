/// Base64 encoding (RFC 4648, section 4).
///
/// The JSON gateway encodes every key and value with this, because `Data` is up to ten times slower. Unlike
/// Foundation's decoder, it accepts everything that etcd does.
package enum Base64 {
    private static let alphabet = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    /// The digit value of each byte; `noDigit` for bytes in neither the standard nor the URL-safe
    /// alphabet (section 5).
    private static let values: [UInt8] = {
        var values = [UInt8](repeating: noDigit, count: 256)
        for (value, letter) in alphabet.enumerated() { values[Int(letter)] = UInt8(value) }
        values[Int(UInt8(ascii: "-"))] = 62
        values[Int(UInt8(ascii: "_"))] = 63
        return values
    }()
    private static let noDigit: UInt8 = 0xff

    package static func encode(_ bytes: [UInt8]) -> String {
        var encoded: [UInt8] = []
        append(bytes[...], to: &encoded)
        return String(decoding: encoded, as: UTF8.self)
    }

    /// Appends the encoding of these bytes.
    package static func append(_ bytes: ArraySlice<UInt8>, to out: inout [UInt8]) {
        let start = out.count
        let size = (bytes.count + 2) / 3 * 4
        out.append(contentsOf: repeatElement(UInt8(ascii: "="), count: size))
        // All writes stay within the space appended above: four characters per group of up to three
        // bytes.
        out.withUnsafeMutableBufferPointer { out in
            alphabet.withUnsafeBufferPointer { alphabet in
                bytes.withUnsafeBufferPointer { bytes in
                    var position = start
                    var index = 0
                    while index + 3 <= bytes.count {
                        let bits =
                            Int(bytes[index]) << 16 | Int(bytes[index + 1]) << 8
                            | Int(bytes[index + 2])
                        out[position] = alphabet[bits >> 18]
                        out[position + 1] = alphabet[bits >> 12 & 0x3f]
                        out[position + 2] = alphabet[bits >> 6 & 0x3f]
                        out[position + 3] = alphabet[bits & 0x3f]
                        index += 3
                        position += 4
                    }
                    guard index < bytes.count else { return }
                    let second = index + 1 < bytes.count ? Int(bytes[index + 1]) : 0
                    let bits = Int(bytes[index]) << 16 | second << 8
                    out[position] = alphabet[bits >> 18]
                    out[position + 1] = alphabet[bits >> 12 & 0x3f]
                    if index + 1 < bytes.count { out[position + 2] = alphabet[bits >> 6 & 0x3f] }
                }
            }
        }
    }

    /// Decodes base64; nil if it is invalid.
    ///
    /// It is as lenient as Go's JSON decoding: either alphabet, optional padding, and line breaks.
    package static func decode(_ text: [UInt8]) -> [UInt8]? {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count / 4 * 3 + 3)
        let start = decodeGroups(text, into: &bytes)
        var bits: UInt32 = 0
        var digitCount = 0
        var paddingCount = 0
        for character in text[start...] {
            let value = values[Int(character)]
            guard value != noDigit else {
                if character == UInt8(ascii: "\n") || character == UInt8(ascii: "\r") { continue }
                guard character == UInt8(ascii: "=") else { return nil }
                paddingCount += 1
                continue
            }
            guard paddingCount == 0 else { return nil }
            bits = bits << 6 | UInt32(value)
            digitCount += 1
            if digitCount & 3 == 0 { append(bits, to: &bytes) }
        }
        let rest = digitCount & 3
        guard rest != 1, paddingCount == 0 || (rest > 0 && paddingCount == 4 - rest) else {
            return nil
        }
        if rest == 2 { bytes.append(UInt8(truncatingIfNeeded: bits >> 4)) }
        if rest == 3 {
            bytes.append(UInt8(truncatingIfNeeded: bits >> 10))
            bytes.append(UInt8(truncatingIfNeeded: bits >> 2))
        }
        return bytes
    }

    private static func append(_ bits: UInt32, to bytes: inout [UInt8]) {
        bytes.append(UInt8(truncatingIfNeeded: bits >> 16))
        bytes.append(UInt8(truncatingIfNeeded: bits >> 8))
        bytes.append(UInt8(truncatingIfNeeded: bits))
    }

    /// The fast path: decodes groups of four characters until one contains padding or another
    /// non-digit. Returns the number of characters consumed.
    private static func decodeGroups(_ text: [UInt8], into bytes: inout [UInt8]) -> Int {
        let size = text.count / 4 * 3
        var groups = 0
        bytes.append(byteCount: size) { out in
            text.withUnsafeBufferPointer { text in
                values.withUnsafeBufferPointer { values in
                    // Each group's four characters are within `text`, and its three bytes
                    // within `size`.
                    while groups < text.count / 4 {
                        let position = groups * 4
                        let first = values[Int(text[position])]
                        let second = values[Int(text[position + 1])]
                        let third = values[Int(text[position + 2])]
                        let fourth = values[Int(text[position + 3])]
                        guard first | second | third | fourth != noDigit else { break }
                        out[groups * 3] = first << 2 | second >> 4
                        out[groups * 3 + 1] = second << 4 | third >> 2
                        out[groups * 3 + 2] = third << 6 | fourth
                        groups += 1
                    }
                }
            }
            return size
        }
        bytes.removeLast(size - groups * 3)
        return groups * 4
    }
}
