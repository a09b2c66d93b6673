/// A streaming JSON (RFC 8259) parser that reads one value at a time, without building a tree.
///
/// The caller drives it: `kind()` returns the type of the next value, and exactly one of the `read`
/// functions consumes it. A value of an unexpected type is an error, like a syntax error.
package struct JSONReader {
    /// A parse error with its position.
    package struct ParseError: Error, Equatable {
        /// The cause, for the document's author.
        package var reason: String
        /// The byte offset of the error.
        package let offset: Int
        /// The path to the value, such as `success[0].request_put`.
        package var path = ""

        /// Creates an error at an offset, or for the whole document.
        package init(_ reason: String, offset: Int = 0) {
            self.reason = reason
            self.offset = offset
        }
    }

    /// The type of a value, which its first byte determines.
    package enum Kind: String {
        case object = "an object"
        case array = "an array"
        case string = "a string"
        case number = "a number"
        case bool = "a boolean"
        case null = "null"
    }

    /// The maximum length of a property name that an error quotes.
    private static let maxNameBytes = 64

    private let bytes: [UInt8]
    private let maxDepth: Int
    /// The number of bytes consumed.
    package private(set) var offset = 0
    private var depth = 0

    /// Starts at the first byte. Objects and arrays may be nested `maxDepth` levels deep.
    package init(_ bytes: [UInt8], maxDepth: Int) {
        self.bytes = bytes
        self.maxDepth = maxDepth
    }

    /// Creates an error at the current offset, or at another one.
    package func fault(_ reason: String, at position: Int? = nil) -> ParseError {
        ParseError(reason, offset: position ?? offset)
    }

    // MARK: - Lookahead

    private var next: UInt8? { offset < bytes.count ? bytes[offset] : nil }

    private mutating func skipSpace() {
        while let byte = next, byte == 0x20 || byte == 0x0a || byte == 0x0d || byte == 0x09 {
            offset += 1
        }
    }

    /// Whether only whitespace is left.
    package mutating func isAtEnd() -> Bool {
        skipSpace()
        return next == nil
    }

    /// The type of the next value.
    package mutating func kind() throws(ParseError) -> Kind {
        skipSpace()
        guard let byte = next else { throw fault("expected a value, found the end of the input") }
        switch byte {
        case UInt8(ascii: "{"): return .object
        case UInt8(ascii: "["): return .array
        case UInt8(ascii: "\""): return .string
        case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"): return .number
        case UInt8(ascii: "t"), UInt8(ascii: "f"): return .bool
        case UInt8(ascii: "n"): return .null
        // Editors on Windows begin files with a byte order mark.
        case 0xef where offset == 0:
            throw fault("a byte order mark precedes the value; save it as UTF-8 without one")
        case 0xfe where offset == 0, 0xff where offset == 0:
            throw fault("this looks like UTF-16; save it as UTF-8")
        default: throw fault("expected a value, found \(Self.description(of: byte))")
        }
    }

    private mutating func expect(_ kind: Kind) throws(ParseError) {
        let found = try self.kind()
        guard found == kind else {
            throw fault("expected \(kind.rawValue), found \(found.rawValue)")
        }
    }

    private static func description(of byte: UInt8) -> String {
        (0x21...0x7e).contains(byte)
            ? "\(Character(UnicodeScalar(byte)))" : "the byte \(String(byte, radix: 16))"
    }

    private mutating func take(_ word: StaticString) throws(ParseError) {
        let start = offset
        for index in 0..<word.utf8CodeUnitCount {
            guard next == word.utf8Start[index] else {
                let isOtherWord = next.map { 0x61...0x7a ~= $0 | 0x20 } ?? false
                throw fault(
                    isOtherWord
                        ? "expected \(word); a string needs quotes" : "\(word) is truncated",
                    at: start)
            }
            offset += 1
        }
    }

    /// Skips the next value of any type.
    package mutating func skipValue() throws(ParseError) {
        switch try kind() {
        case .string: _ = try readString()
        case .number: _ = try readNumber()
        case .null: _ = try skipNull()
        case .bool: _ = try readBool()
        case .array: try readArray { reader throws(ParseError) in try reader.skipValue() }
        case .object: try readObject { reader, _ throws(ParseError) in try reader.skipValue() }
        }
    }

    // MARK: - Literals and numbers

    /// Consumes the next value if it is `null`, and returns whether it was.
    package mutating func skipNull() throws(ParseError) -> Bool {
        guard try kind() == .null else { return false }
        try take("null")
        return true
    }

    /// Reads a boolean.
    package mutating func readBool() throws(ParseError) -> Bool {
        try expect(.bool)
        let value = next == UInt8(ascii: "t")
        try take(value ? "true" : "false")
        return value
    }

    /// Reads a number and returns its source text.
    package mutating func readNumber() throws(ParseError) -> ArraySlice<UInt8> {
        try expect(.number)
        let start = offset
        while let byte = next, Self.isPartOfNumber(byte) { offset += 1 }
        guard DecimalNumber.isNumber(bytes[start..<offset]) else {
            throw fault("invalid number", at: start)
        }
        return bytes[start..<offset]
    }

    private static func isPartOfNumber(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "+"),
            UInt8(ascii: "."), UInt8(ascii: "e"), UInt8(ascii: "E"):
            true
        default: false
        }
    }

    // MARK: - Strings

    /// Reads a string and returns its UTF-8 bytes.
    package mutating func readString() throws(ParseError) -> [UInt8] {
        try expect(.string)
        let start = offset
        offset += 1
        var text: [UInt8] = []
        var pieceStart = offset
        while let byte = next {
            switch byte {
            case UInt8(ascii: "\""):
                text.append(contentsOf: bytes[pieceStart..<offset])
                offset += 1
                let isASCII: Bool = text.allSatisfy { $0 < 0x80 }
                guard isASCII || String(validating: text, as: UTF8.self) != nil else {
                    throw fault("the string is not valid UTF-8", at: start)
                }
                return text
            case UInt8(ascii: "\\"):
                text.append(contentsOf: bytes[pieceStart..<offset])
                try readEscape(into: &text)
                pieceStart = offset
            case 0..<0x20: throw fault("a string contains a control character; escape it as \\u00…")
            default: skipPlainText()
            }
        }
        throw fault("unterminated string", at: start)
    }

    /// Skips the bytes of a string that need no unescaping.
    private mutating func skipPlainText() {
        offset = bytes.withUnsafeBufferPointer { bytes in
            var end = offset
            while end < bytes.count, bytes[end] >= 0x20, bytes[end] != UInt8(ascii: "\""),
                bytes[end] != UInt8(ascii: "\\")
            {
                end += 1
            }
            return end
        }
    }

    private mutating func readEscape(into text: inout [UInt8]) throws(ParseError) {
        let start = offset
        offset += 1
        guard let character = next else { return }
        offset += 1
        switch character {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): text.append(character)
        case UInt8(ascii: "b"): text.append(0x08)
        case UInt8(ascii: "f"): text.append(0x0c)
        case UInt8(ascii: "n"): text.append(0x0a)
        case UInt8(ascii: "r"): text.append(0x0d)
        case UInt8(ascii: "t"): text.append(0x09)
        case UInt8(ascii: "u"):
            var value = try readFourDigits(start)
            // A code point above U+FFFF is written as a surrogate pair.
            if value & 0xfc00 == 0xd800, next == UInt8(ascii: "\\") {
                offset += 1
                guard next == UInt8(ascii: "u") else {
                    throw fault("unpaired surrogate", at: start)
                }
                offset += 1
                let low = try readFourDigits(start)
                guard low & 0xfc00 == 0xdc00 else { throw fault("unpaired surrogate", at: start) }
                value = 0x10000 + (value & 0x3ff) << 10 + low & 0x3ff
            }
            guard let scalar = UnicodeScalar(value) else {
                throw fault("unpaired surrogate", at: start)
            }
            text.append(contentsOf: Character(scalar).utf8)
        default:
            throw fault("unknown escape sequence \\\(Self.description(of: character))", at: start)
        }
    }

    private mutating func readFourDigits(_ start: Int) throws(ParseError) -> UInt32 {
        var value: UInt32 = 0
        for _ in 0..<4 {
            guard let byte = next, let digit = Character(UnicodeScalar(byte)).hexDigitValue else {
                throw fault("\\u needs four hexadecimal digits", at: start)
            }
            value = value << 4 | UInt32(digit)
            offset += 1
        }
        return value
    }

    // MARK: - Objects and arrays

    /// Reads an object. `read` must consume the value of each property.
    package mutating func readObject(
        _ read: (inout JSONReader, _ name: [UInt8]) throws(ParseError) -> Void
    ) throws(ParseError) {
        try expect(.object)
        try readList(until: UInt8(ascii: "}")) { reader throws(ParseError) in
            let name = try reader.readString()
            reader.skipSpace()
            guard reader.next == UInt8(ascii: ":") else {
                throw reader.fault("expected a colon after the property name")
            }
            reader.offset += 1
            do throws(ParseError) {
                try read(&reader, name)
            } catch {
                throw error.inside(String(decoding: name.prefix(Self.maxNameBytes), as: UTF8.self))
            }
        }
    }

    /// Reads an array. `read` must consume each element.
    package mutating func readArray(
        _ read: (inout JSONReader) throws(ParseError) -> Void
    ) throws(ParseError) {
        try expect(.array)
        var position = 0
        try readList(until: UInt8(ascii: "]")) { reader throws(ParseError) in
            do throws(ParseError) {
                try read(&reader)
            } catch {
                throw error.inside("[\(position)]")
            }
            position += 1
        }
    }

    private mutating func readList(
        until end: UInt8, _ read: (inout JSONReader) throws(ParseError) -> Void
    ) throws(ParseError) {
        guard depth < maxDepth else {
            throw fault("objects and arrays are nested more than \(maxDepth) levels deep")
        }
        depth += 1
        offset += 1
        skipSpace()
        if next == end {
            offset += 1
        } else {
            var isOver = false
            while !isOver {
                try read(&self)
                skipSpace()
                guard next == end || next == UInt8(ascii: ",") else {
                    throw fault("expected a comma or \(Self.description(of: end))")
                }
                isOver = next == end
                offset += 1
            }
        }
        depth -= 1
    }
}

extension JSONReader.ParseError: CustomStringConvertible {
    /// The path, cause and offset, for the document's author.
    package var description: String {
        "\(path.isEmpty ? "" : "\(path): ")\(reason) (byte \(offset) of the JSON)"
    }

    /// The same error with a property name or index prepended to its path.
    fileprivate func inside(_ step: String) -> JSONReader.ParseError {
        var fault = self
        let isJoined = path.isEmpty || path.hasPrefix("[")
        fault.path = step + (isJoined ? "" : ".") + path
        return fault
    }
}
