import Glibc

/// Reads lines from UTF-8, with or without a byte-order mark, or from UTF-16 as PowerShell and
/// Notepad write it. Lines can end in LF, CRLF or CR.
///
/// Each line is returned as soon as it is complete, so interactive input works.
package struct TextLines {
    private enum Encoding {
        case utf8
        case utf16(isLittleEndian: Bool)
    }

    private static let lineFeed = UInt8(ascii: "\n")
    private static let carriageReturn = UInt8(ascii: "\r")

    /// Returns the next bytes, or none at the end of the input.
    private let read: () throws(CommandFailure) -> [UInt8]
    /// Nil until enough bytes have arrived to detect it.
    private var encoding: Encoding?
    /// Undecoded bytes: the start of the input, or an incomplete character.
    private var raw: [UInt8] = []
    /// Decoded UTF-8 that has not been returned yet.
    private var text: [UInt8] = []
    private var isAtEnd = false
    /// The last line ended in CR, so a following LF belongs to the same line ending.
    private var skipsLineFeed = false

    package init(_ read: @escaping () throws(CommandFailure) -> [UInt8]) {
        self.read = read
    }

    /// Converts a whole text to UTF-8 with LF line endings.
    ///
    /// - Parameter name: identifies the text in errors.
    package static func text(
        _ bytes: [UInt8], of name: String
    ) throws(CommandFailure) -> String {
        var rest = bytes
        var lines = TextLines { () throws(CommandFailure) in
            defer { rest = [] }
            return rest
        }
        var text: [UInt8] = []
        while let line = try lines.next() { text += line + [lineFeed] }
        guard let whole = String(validating: text, as: UTF8.self) else {
            throw .usage("\(name) is not UTF-8; save it as UTF-8")
        }
        return whole
    }

    /// The lines of stdin.
    package static func standardInput() -> TextLines {
        TextLines { () throws(CommandFailure) in
            try FileIO.readSome(STDIN_FILENO, name: "stdin")
        }
    }

    /// The next line without its line ending, or nil at the end of the input.
    package mutating func next() throws(CommandFailure) -> [UInt8]? {
        while true {
            if skipsLineFeed, let first = text.first {
                if first == Self.lineFeed { text.removeFirst() }
                skipsLineFeed = false
            }
            if let end = text.firstIndex(where: { $0 == Self.lineFeed || $0 == Self.carriageReturn }
            ) {
                let line = Array(text[..<end])
                skipsLineFeed = text[end] == Self.carriageReturn
                text.removeFirst(end + 1)
                return line
            }
            guard !isAtEnd else {
                defer { text = [] }
                return text.isEmpty ? nil : text
            }
            let bytes = try read()
            isAtEnd = bytes.isEmpty
            raw += bytes
            try decode()
        }
    }

    private mutating func decode() throws(CommandFailure) {
        if encoding == nil {
            // Detection needs three bytes, unless the input or the line ends earlier.
            guard raw.count >= 3 || isAtEnd || raw.last == Self.lineFeed else { return }
            encoding = detect()
        }
        switch encoding {
        case .utf8, nil:
            text += raw
            raw = []
        case .utf16(let isLittleEndian):
            try decodeUTF16(isLittleEndian: isLittleEndian)
        }
    }

    /// Detects the encoding and strips a byte-order mark. Without a mark, the first character is
    /// assumed to be ASCII.
    private mutating func detect() -> Encoding {
        if raw.starts(with: [0xef, 0xbb, 0xbf]) {
            raw.removeFirst(3)
            return .utf8
        }
        if raw.starts(with: [0xff, 0xfe]) || raw.starts(with: [0xfe, 0xff]) {
            let isLittleEndian = raw[0] == 0xff
            raw.removeFirst(2)
            return .utf16(isLittleEndian: isLittleEndian)
        }
        guard raw.count >= 2, (raw[0] == 0) != (raw[1] == 0) else { return .utf8 }
        return .utf16(isLittleEndian: raw[1] == 0)
    }

    private mutating func decodeUTF16(isLittleEndian: Bool) throws(CommandFailure) {
        var units: [UInt16] = []
        for position in stride(from: 0, to: raw.count - 1, by: 2) {
            let first = UInt16(raw[position])
            let second = UInt16(raw[position + 1])
            units.append(isLittleEndian ? second << 8 | first : first << 8 | second)
        }
        // Keep a lead surrogate until its trail arrives.
        if let last = units.last, UTF16.isLeadSurrogate(last), !isAtEnd { units.removeLast() }
        guard let decoded = String(validating: units, as: UTF16.self) else {
            throw .usage("the input starts as UTF-16 but is not valid UTF-16; save it as UTF-8")
        }
        text += Array(decoded.utf8)
        raw.removeFirst(units.count * 2)
        guard !isAtEnd || raw.isEmpty else {
            throw .usage("the UTF-16 input ends in the middle of a character")
        }
    }
}
