#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// A legacy character encoding, which the C library's `iconv` converts.
package struct TextEncoding: Equatable, Sendable {
    package static let latin1 = TextEncoding(known: "ISO-8859-1")

    /// No encoding needs more UTF-8 bytes for one input byte.
    private static let maxExpansion: Int = 12

    package let name: String

    private init(known name: String) { self.name = name }

    /// Nil if the system cannot convert from this encoding. `iconv -l` lists the names.
    package init?(named name: String) {
        // An empty name means the locale's encoding, and `//IGNORE` would drop characters.
        guard !name.isEmpty, !name.contains("/"), let converter = Self.open(name) else {
            return nil
        }
        iconv_close(converter)
        self.name = name
    }

    /// Converts to UTF-8.
    func decode(_ bytes: [UInt8]) throws(DocumentError) -> [UInt8] {
        // This one needs no conversion module, which small images omit.
        if self == .latin1 { return bytes.flatMap { Unicode.Scalar($0).utf8 } }
        guard let converter = Self.open(name) else {
            throw DocumentError(line: 1, "cannot convert from \(name); save the file as UTF-8")
        }
        defer { iconv_close(converter) }
        var input: [CChar] = bytes.map(CChar.init(truncatingIfNeeded:))
        var unread: Int = input.count
        let text = [UInt8](unsafeUninitializedCapacity: input.count * Self.maxExpansion) {
            output, count in
            input.withUnsafeMutableBufferPointer { input in
                var source: UnsafeMutablePointer<CChar>? = input.baseAddress
                var target: UnsafeMutablePointer<CChar>? = UnsafeMutableRawPointer(
                    output.baseAddress)?.assumingMemoryBound(to: CChar.self)
                var room: Int = output.count
                _ = iconv(converter, &source, &unread, &target, &room)
                // Some converters hold back the last character, in case an accent follows.
                _ = iconv(converter, nil, nil, &target, &room)
                count = output.count - room
            }
        }
        guard unread == 0 else {
            throw DocumentError(
                line: text.count { $0 == 0x0a } + 1,
                "the text is neither UTF-8 nor \(name); save the file as UTF-8")
        }
        return text
    }

    private static func open(_ name: String) -> iconv_t? {
        let converter: iconv_t? = iconv_open("UTF-8", name)
        return converter == iconv_t(bitPattern: -1) ? nil : converter
    }
}
