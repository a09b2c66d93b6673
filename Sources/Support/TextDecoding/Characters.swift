/// A character decoded from UTF-8 as in Go: each invalid byte becomes one U+FFFD.
package struct DecodedCharacter: Equatable {
    package let scalar: UnicodeScalar
    /// The encoded length in bytes.
    package let size: Int

    private static let invalid = DecodedCharacter(scalar: "\u{fffd}", size: 1)

    /// Whether it replaces an invalid byte. A real U+FFFD has three bytes.
    package var isInvalid: Bool { size == 1 && scalar == "\u{fffd}" }

    private init(scalar: UnicodeScalar, size: Int) {
        self.scalar = scalar
        self.size = size
    }

    /// Decodes the character at an offset.
    package init(_ bytes: [UInt8], at offset: Int) {
        self = bytes.withUnsafeBytes { DecodedCharacter($0, at: offset) }
    }

    init(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        self = Self.read(bytes, at: offset) ?? Self.invalid
    }

    private static func read(_ bytes: UnsafeRawBufferPointer, at offset: Int) -> DecodedCharacter? {
        guard offset < bytes.count else { return nil }
        let first = bytes[offset]
        if first < 0x80 { return DecodedCharacter(scalar: UnicodeScalar(first), size: 1) }
        let (size, smallest): (Int, UInt32) =
            switch first {
            case 0xc2...0xdf: (2, 0x80)
            case 0xe0...0xef: (3, 0x800)
            case 0xf0...0xf4: (4, 0x10000)
            default: (0, 0)
            }
        guard size > 0, offset + size <= bytes.count else { return nil }
        var value = UInt32(first) & (0x7f >> UInt32(size))
        for byte in bytes[offset + 1..<offset + size] {
            guard byte & 0xc0 == 0x80 else { return nil }
            value = value << 6 | UInt32(byte & 0x3f)
        }
        guard value >= smallest, let scalar = UnicodeScalar(value) else { return nil }
        return DecodedCharacter(scalar: scalar, size: size)
    }
}

/// Iterates over the characters of possibly invalid UTF-8.
package struct Characters: Sequence, IteratorProtocol {
    private let bytes: [UInt8]
    /// The offset of the next character.
    package private(set) var offset = 0

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    package mutating func next() -> DecodedCharacter? {
        guard offset < bytes.count else { return nil }
        let first = bytes[offset]
        let character = DecodedCharacter(bytes, at: offset)
        offset += first < 0x80 ? 1 : character.size
        return character
    }
}

extension UnicodeScalar {
    /// Whether it is a letter, as defined by Go's `unicode.IsLetter`.
    package var isLetter: Bool {
        switch properties.generalCategory {
        case .uppercaseLetter, .lowercaseLetter, .titlecaseLetter, .modifierLetter, .otherLetter:
            true
        default: false
        }
    }

    /// Whether it is a decimal digit in any script.
    package var isDigit: Bool { properties.generalCategory == .decimalNumber }

    /// Whether Go's `%q` leaves it unescaped: graphic characters and the ASCII space.
    package var isPrintable: Bool {
        if isASCII { return value >= 0x20 && value < 0x7f }
        switch properties.generalCategory {
        case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator,
            .paragraphSeparator, .spaceSeparator:
            return false
        default: return true
        }
    }
}
