import MartletTextDecoding

/// Splits a template into tokens.
struct Lexer {
    private let source: SourceText
    private let bytes: [UInt8]
    private let left: [UInt8]
    private let right: [UInt8]
    /// Keywords that are treated as identifiers, because a function has that name.
    private let functionWords: Set<String>

    private var offset = 0
    /// The offset of the current token.
    private var start = 0
    private var line = 1
    /// The offset up to which `line` has been computed.
    private var counted = 0
    private var openParentheses = 0
    private var tokens: [Token] = []

    /// All tokens of a template. The last is `end`, which may follow an error token.
    static func tokens(of source: SourceText, isFunction: (String) -> Bool) -> [Token] {
        var lexer = Lexer(source, functionWords: Set(["break", "continue"].filter(isFunction)))
        lexer.readText()
        lexer.start = lexer.offset
        lexer.emit(.end)
        return lexer.tokens
    }

    private init(_ source: SourceText, functionWords: Set<String>) {
        self.source = source
        self.functionWords = functionWords
        bytes = source.bytes
        left = Array(source.delimiters.left.utf8)
        right = Array(source.delimiters.right.utf8)
    }

    // MARK: - Scanning

    private mutating func emit(_ kind: Token.Kind) {
        line += bytes[counted..<start].count { $0 == 0x0a }
        counted = start
        tokens.append(Token(kind: kind, range: start..<offset, line: line))
        start = offset
    }

    /// Emits an error token, and returns false to stop lexing.
    private mutating func fail(_ reason: String) -> Bool {
        emit(.fault(reason))
        return false
    }

    private func has(_ text: [UInt8], at offset: Int) -> Bool {
        guard offset + text.count <= bytes.count else { return false }
        for index in text.indices where bytes[offset + index] != text[index] { return false }
        return true
    }

    private func find(_ text: [UInt8], from offset: Int) -> Int? {
        var offset = offset
        while offset + text.count <= bytes.count {
            guard let next = bytes[offset...].firstIndex(of: text[0]) else { return nil }
            if has(text, at: next) { return next }
            offset = next + 1
        }
        return nil
    }

    private func isSpace(at offset: Int) -> Bool {
        guard offset < bytes.count else { return false }
        let byte = bytes[offset]
        return byte == 0x20 || byte == 0x0a || byte == 0x0d || byte == 0x09
    }

    private func byte(at offset: Int) -> UInt8? { offset < bytes.count ? bytes[offset] : nil }

    /// Whether the trim marker `- ` follows a left delimiter.
    private func hasLeftTrim(at offset: Int) -> Bool {
        byte(at: offset) == UInt8(ascii: "-") && isSpace(at: offset + 1)
    }

    /// The length of the trim marker ` -` plus the right delimiter; nil if they are not at the
    /// cursor.
    private var rightTrimLength: Int? {
        isSpace(at: offset) && byte(at: offset + 1) == UInt8(ascii: "-")
            && has(right, at: offset + 2) ? right.count + 2 : nil
    }

    // MARK: - Outside of actions

    private mutating func readText() {
        while let delimiter = find(left, from: offset) {
            let inner = delimiter + left.count
            let isTrimmed = hasLeftTrim(at: inner)
            offset = delimiter
            if isTrimmed { while offset > start, isSpace(at: offset - 1) { offset -= 1 } }
            if offset > start { emit(.text) }
            start = delimiter
            offset = inner + (isTrimmed ? 2 : 0)
            if has(Array("/*".utf8), at: offset) {
                guard readComment() else { return }
                continue
            }
            offset = inner
            emit(.leftDelimiter)
            if isTrimmed { offset += 2 }
            start = offset
            openParentheses = 0
            while !atRightDelimiter { guard readToken() else { return } }
            guard openParentheses == 0 else {
                _ = fail("unclosed left paren")
                return
            }
            readRightDelimiter()
        }
        offset = bytes.count
        if offset > start { emit(.text) }
    }

    private mutating func readComment() -> Bool {
        start = offset
        guard let end = find(Array("*/".utf8), from: offset + 2) else {
            return fail("unclosed comment")
        }
        offset = end + 2
        guard atRightDelimiter else { return fail("comment ends before closing delimiter") }
        skipRightDelimiter()
        return true
    }

    private var atRightDelimiter: Bool { rightTrimLength != nil || has(right, at: offset) }

    private mutating func readRightDelimiter() {
        if rightTrimLength != nil { start = offset + 2 }
        let begin = start
        let end = begin + right.count
        skipRightDelimiter()
        let next = offset
        start = begin
        offset = end
        emit(.rightDelimiter)
        start = next
        offset = next
    }

    private mutating func skipRightDelimiter() {
        if let length = rightTrimLength {
            offset += length
            while isSpace(at: offset) { offset += 1 }
        } else {
            offset += right.count
        }
        start = offset
    }

    // MARK: - Within an action

    /// Reads a token; returns false after an error.
    private mutating func readToken() -> Bool {
        guard let first = byte(at: offset) else { return fail("unclosed action") }
        if isSpace(at: offset) {
            readSpace()
            return true
        }
        let character = DecodedCharacter(bytes, at: offset)
        offset += character.size
        switch first {
        case UInt8(ascii: "="): emit(.assign)
        case UInt8(ascii: ":"):
            guard byte(at: offset) == UInt8(ascii: "=") else { return fail("expected :=") }
            offset += 1
            emit(.declare)
        case UInt8(ascii: "|"): emit(.pipe)
        case UInt8(ascii: "\""): return readQuoted(first, .quotedText, "quoted string")
        case UInt8(ascii: "'"): return readQuoted(first, .character, "character constant")
        case UInt8(ascii: "`"): return readRaw()
        case UInt8(ascii: "$"): return readName(.variable)
        case UInt8(ascii: ".") where byte(at: offset).map { !Self.isDecimalDigit($0) } ?? false:
            return readName(.field)
        case UInt8(ascii: "."), UInt8(ascii: "+"), UInt8(ascii: "-"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            offset -= 1
            return readNumber()
        case UInt8(ascii: "("):
            openParentheses += 1
            emit(.leftParenthesis)
        case UInt8(ascii: ")"):
            openParentheses -= 1
            guard openParentheses >= 0 else { return fail("unexpected right paren") }
            emit(.rightParenthesis)
        default:
            if Self.isAlphanumeric(character.scalar) { return readWord() }
            guard character.scalar.isASCII, character.scalar.isPrintable else {
                return fail(
                    "unrecognized character in action: \(Quoting.name(character.scalar))")
            }
            emit(.other)
        }
        return true
    }

    private static func isDecimalDigit(_ byte: UInt8) -> Bool { byte >= 0x30 && byte <= 0x39 }

    private static func isAlphanumeric(_ scalar: UnicodeScalar) -> Bool {
        scalar == "_" || scalar.isLetter || scalar.isDigit
    }

    private mutating func readSpace() {
        while isSpace(at: offset) {
            // The last space may belong to the right delimiter's trim marker.
            if rightTrimLength != nil { break }
            offset += 1
        }
        emit(.space)
    }

    /// Whether a word may end here.
    private var atTerminator: Bool {
        guard let byte = byte(at: offset), !isSpace(at: offset) else { return true }
        return ".,|:()".utf8.contains(byte) || has(right, at: offset)
    }

    private mutating func skipWord() {
        while offset < bytes.count {
            let character = DecodedCharacter(bytes, at: offset)
            guard Self.isAlphanumeric(character.scalar) else { return }
            offset += character.size
        }
    }

    private mutating func failAfterWord() -> Bool {
        fail("bad character \(Quoting.name(DecodedCharacter(bytes, at: offset).scalar))")
    }

    /// Reads a field, a variable or a dot.
    private mutating func readName(_ kind: Token.Kind) -> Bool {
        guard !atTerminator else {
            emit(kind == .field ? .dot : kind)
            return true
        }
        skipWord()
        guard atTerminator else { return failAfterWord() }
        emit(kind)
        return true
    }

    private mutating func readWord() -> Bool {
        skipWord()
        guard atTerminator else { return failAfterWord() }
        let word = String(decoding: bytes[start..<offset], as: UTF8.self)
        if let keyword = Token.Keyword(rawValue: word), !functionWords.contains(word) {
            emit(.keyword(keyword))
        } else {
            emit(word == "true" || word == "false" ? .bool : .identifier)
        }
        return true
    }

    private mutating func readQuoted(_ mark: UInt8, _ kind: Token.Kind, _ name: String) -> Bool {
        while let byte = byte(at: offset), byte != 0x0a {
            offset += 1
            if byte == mark {
                emit(kind)
                return true
            }
            if byte == UInt8(ascii: "\\") {
                guard let escaped = self.byte(at: offset), escaped != 0x0a else { break }
                offset += 1
            }
        }
        return fail("unterminated \(name)")
    }

    private mutating func readRaw() -> Bool {
        guard let end = bytes[offset...].firstIndex(of: UInt8(ascii: "`")) else {
            return fail("unterminated raw quoted string")
        }
        offset = end + 1
        emit(.rawText)
        return true
    }

    // MARK: - Numbers

    private mutating func readNumber() -> Bool {
        var isNumber = skipNumber()
        var isComplex = false
        if isNumber, let sign = byte(at: offset), sign == 0x2b || sign == 0x2d {
            isNumber = skipNumber() && bytes[offset - 1] == UInt8(ascii: "i")
            isComplex = true
        }
        guard isNumber else {
            let text = Quoting.quote(Array(bytes[start..<offset]))
            return fail("bad number syntax: \(String(decoding: text, as: UTF8.self))")
        }
        emit(isComplex ? .complexNumber : .number)
        return true
    }

    private mutating func accept(_ letters: String) -> Bool {
        guard let byte = byte(at: offset), letters.utf8.contains(byte) else { return false }
        offset += 1
        return true
    }

    /// Skips a number; returns false if an invalid character follows it.
    private mutating func skipNumber() -> Bool {
        _ = accept("+-")
        var digits = "0123456789_"
        var exponents = "eE"
        if accept("0") {
            if accept("xX") {
                digits = "0123456789abcdefABCDEF_"
                exponents = "pP"
            } else if accept("oO") {
                digits = "01234567_"
                exponents = ""
            } else if accept("bB") {
                digits = "01_"
                exponents = ""
            }
        }
        while accept(digits) {}
        if accept(".") { while accept(digits) {} }
        if accept(exponents) {
            _ = accept("+-")
            while accept("0123456789_") {}
        }
        _ = accept("i")
        guard offset < bytes.count else { return true }
        let character = DecodedCharacter(bytes, at: offset)
        guard Self.isAlphanumeric(character.scalar) else { return true }
        offset += character.size
        return false
    }
}
