#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// The encoding of a text: UTF-8, unless the user names another. It is never guessed.
package struct TextEncoding: Equatable, Sendable {
    package static let utf8: TextEncoding = TextEncoding()

    /// No encoding needs more UTF-8 bytes for one input byte.
    private static let maxExpansion: Int = 12

    private var name: String = "UTF-8"

    private init() {}

    /// Nil if the C library cannot convert from this encoding. `iconv -l` lists the names.
    package init?(named name: String) {
        // An empty name means the locale's encoding, and `//IGNORE` would drop characters.
        guard !name.isEmpty, !name.contains("/"), let converter = Self.open(name) else {
            return nil
        }
        iconv_close(converter)
        self.name = name
    }

    /// Returns the text as UTF-8 without a byte-order mark.
    package func decode(_ bytes: [UInt8]) throws(TextError) -> [UInt8] {
        let text: [UInt8] = self == .utf8 ? bytes : try convert(bytes)
        guard Self.isText(text[...]) else {
            let lines = text.split(separator: 0x0a, omittingEmptySubsequences: false)
            let line: Int = (lines.firstIndex { !Self.isText($0) } ?? 0) + 1
            throw fault(line: line, text.contains(0) ? ": it has zero bytes, as UTF-16 does" : "")
        }
        if bytes.hasByteOrderMark, !text.hasByteOrderMark {
            throw fault(line: 1, ": it begins with the byte-order mark of UTF-8")
        }
        return text.hasByteOrderMark ? Array(text.withoutByteOrderMark) : text
    }

    /// UTF-16 without a byte-order mark would otherwise pass as UTF-8 with zero bytes.
    private static func isText(_ bytes: ArraySlice<UInt8>) -> Bool {
        !bytes.contains(0) && String(validating: bytes, as: UTF8.self) != nil
    }

    private func fault(line: Int, _ detail: String = "") -> TextError {
        TextError(
            line: line, cause: "the text is not \(name)\(detail)",
            remedy: self == .utf8 ? "save it as UTF-8" : "name the encoding that it has")
    }

    private func convert(_ bytes: [UInt8]) throws(TextError) -> [UInt8] {
        guard let converter = Self.open(name) else {
            throw TextError(
                line: 1, cause: "cannot convert from \(name)", remedy: "save the text as UTF-8")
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
        guard unread == 0 else { throw fault(line: text.count { $0 == 0x0a } + 1) }
        return text
    }

    private static func open(_ name: String) -> iconv_t? {
        let converter: iconv_t? = iconv_open("UTF-8", name)
        return converter == iconv_t(bitPattern: -1) ? nil : converter
    }
}

/// Why bytes are not text in the expected encoding.
package struct TextError: Error, Equatable, CustomStringConvertible {
    /// The 1-based line.
    package let line: Int
    package let cause: String
    package let remedy: String

    package var description: String { "\(cause); \(remedy)" }
}

extension Collection<UInt8> {
    /// Whether the bytes begin with the byte-order mark of UTF-8, which editors on Windows add.
    @inlinable
    package var hasByteOrderMark: Bool { first == 0xef && starts(with: "\u{feff}".utf8) }

    @inlinable
    package var withoutByteOrderMark: SubSequence { dropFirst(hasByteOrderMark ? 3 : 0) }
}
