/// A read position in the output of `DocumentText.decode`.
struct TextCursor {
    private let text: [UInt8]
    private var offset: Int = 0
    /// The 1-based line.
    private(set) var line: Int = 1

    init(_ text: [UInt8]) { self.text = text }

    /// The next byte, or nil at the end.
    var next: UInt8? { offset < text.count ? text[offset] : nil }

    var isAtEndOfLine: Bool { next == nil || next == 0x0a }

    @discardableResult
    mutating func take() -> UInt8? {
        guard let byte = next else { return nil }
        offset += 1
        if byte == 0x0a { line += 1 }
        return byte
    }

    /// Consumes an ASCII character if it comes next.
    mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard next == UInt8(ascii: character) else { return false }
        take()
        return true
    }

    @discardableResult
    mutating func take(while matches: (UInt8) -> Bool) -> ArraySlice<UInt8> {
        let start = offset
        while let byte = next, matches(byte) { take() }
        return text[start..<offset]
    }

    /// Skips spaces, tabs and form feeds, and returns whether there were any.
    @discardableResult
    mutating func skipBlanks() -> Bool { !take(while: \.isBlank).isEmpty }

    /// Skips the rest of the line and its line feed.
    mutating func skipLine() {
        take { $0 != 0x0a }
        take()
    }
}

extension UInt8 {
    var isBlank: Bool { self == 0x20 || self == 0x09 || self == 0x0c }
}
