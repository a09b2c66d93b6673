import TextDecoding

/// Splits a template into tokens.
struct Lexer {
    private let source: SourceText
    private let bytes: [UInt8]
    private let left: [UInt8]
    private let right: [UInt8]
    /// Keywords that are treated as identifiers, because a function has that name.
    private let functionWords: Set<String>

    private var place = 0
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
        lexer.start = lexer.place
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
        tokens.append(Token(kind: kind, range: start..<place, line: line))
        start = place
    }

    /// Emits an error token, and returns false to stop lexing.
    private mutating func fail(_ reason: String) -> Bool {
        emit(.fault(reason))
        return false
    }

    private func has(_ text: [UInt8], at place: Int) -> Bool {
        guard place + text.count <= bytes.count else { return false }
        for index in text.indices where bytes[place + index] != text[index] { return false }
        return true
    }

    private func find(_ text: [UInt8], from place: Int) -> Int? {
        var place = place
        while place + text.count <= bytes.count {
            guard let next = bytes[place...].firstIndex(of: text[0]) else { return nil }
            if has(text, at: next) { return next }
            place = next + 1
        }
        return nil
    }

    private func isSpace(at place: Int) -> Bool {
        guard place < bytes.count else { return false }
        let byte = bytes[place]
        return byte == 0x20 || byte == 0x0a || byte == 0x0d || byte == 0x09
    }

    private func byte(at place: Int) -> UInt8? { place < bytes.count ? bytes[place] : nil }

    /// Whether the trim marker `- ` follows a left delimiter.
    private func hasLeftTrim(at place: Int) -> Bool {
        byte(at: place) == UInt8(ascii: "-") && isSpace(at: place + 1)
    }

    /// The length of the trim marker ` -` plus the right delimiter; nil if they are not at the
    /// cursor.
    private var rightTrimLength: Int? {
        isSpace(at: place) && byte(at: place + 1) == UInt8(ascii: "-")
            && has(right, at: place + 2) ? right.count + 2 : nil
    }

    // MARK: - Outside of actions

    private mutating func readText() {
        while let delimiter = find(left, from: place) {
            let inner = delimiter + left.count
            let isTrimmed = hasLeftTrim(at: inner)
            place = delimiter
            if isTrimmed { while place > start, isSpace(at: place - 1) { place -= 1 } }
            if place > start { emit(.text) }
            start = delimiter
            place = inner + (isTrimmed ? 2 : 0)
            if has(Array("/*".utf8), at: place) {
                guard readComment() else { return }
                continue
            }
            place = inner
            emit(.leftDelimiter)
            if isTrimmed { place += 2 }
            start = place
            openParentheses = 0
            while !atRightDelimiter { guard readToken() else { return } }
            guard openParentheses == 0 else {
                _ = fail("unclosed left paren")
                return
            }
            readRightDelimiter()
        }
        place = bytes.count
        if place > start { emit(.text) }
    }

    private mutating func readComment() -> Bool {
        start = place
        guard let end = find(Array("*/".utf8), from: place + 2) else {
            return fail("unclosed comment")
        }
        place = end + 2
        guard atRightDelimiter else { return fail("comment ends before closing delimiter") }
        passRightDelimiter()
        return true
    }

    private var atRightDelimiter: Bool { rightTrimLength != nil || has(right, at: place) }

    private mutating func readRightDelimiter() {
        if rightTrimLength != nil { start = place + 2 }
        let begin = start
        let end = begin + right.count
        passRightDelimiter()
        let next = place
        (start, place) = (begin, end)
        emit(.rightDelimiter)
        (start, place) = (next, next)
    }

    private mutating func passRightDelimiter() {
        if let length = rightTrimLength {
            place += length
            while isSpace(at: place) { place += 1 }
        } else {
            place += right.count
        }
        start = place
    }

    // MARK: - Within an action

    /// Reads a token; returns false after an error.
    private mutating func readToken() -> Bool {
        guard let first = byte(at: place) else { return fail("unclosed action") }
        if isSpace(at: place) {
            readSpace()
            return true
        }
        let character = DecodedCharacter(bytes, at: place)
        place += character.size
        switch first {
        case UInt8(ascii: "="): emit(.assign)
        case UInt8(ascii: ":"):
            guard byte(at: place) == UInt8(ascii: "=") else { return fail("expected :=") }
            place += 1
            emit(.declare)
        case UInt8(ascii: "|"): emit(.pipe)
        case UInt8(ascii: "\""): return readQuoted(first, .quotedText, "quoted string")
        case UInt8(ascii: "'"): return readQuoted(first, .character, "character constant")
        case UInt8(ascii: "`"): return readRaw()
        case UInt8(ascii: "$"): return readName(.variable)
        case UInt8(ascii: ".") where byte(at: place).map { !Self.isDecimalDigit($0) } ?? false:
            return readName(.field)
        case UInt8(ascii: "."), UInt8(ascii: "+"), UInt8(ascii: "-"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            place -= 1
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
        while isSpace(at: place) {
            // The last space may belong to the right delimiter's trim marker.
            if rightTrimLength != nil { break }
            place += 1
        }
        emit(.space)
    }

    /// Whether a word may end here.
    private var atTerminator: Bool {
        guard let byte = byte(at: place), !isSpace(at: place) else { return true }
        return ".,|:()".utf8.contains(byte) || has(right, at: place)
    }

    private mutating func passWord() {
        while place < bytes.count {
            let character = DecodedCharacter(bytes, at: place)
            guard Self.isAlphanumeric(character.scalar) else { return }
            place += character.size
        }
    }

    private mutating func failBehindWord() -> Bool {
        fail("bad character \(Quoting.name(DecodedCharacter(bytes, at: place).scalar))")
    }

    /// Reads a field, a variable or a dot.
    private mutating func readName(_ kind: Token.Kind) -> Bool {
        guard !atTerminator else {
            emit(kind == .field ? .dot : kind)
            return true
        }
        passWord()
        guard atTerminator else { return failBehindWord() }
        emit(kind)
        return true
    }

    private mutating func readWord() -> Bool {
        passWord()
        guard atTerminator else { return failBehindWord() }
        let word = String(decoding: bytes[start..<place], as: UTF8.self)
        if let keyword = Token.Keyword(rawValue: word), !functionWords.contains(word) {
            emit(.keyword(keyword))
        } else {
            emit(word == "true" || word == "false" ? .bool : .identifier)
        }
        return true
    }

    private mutating func readQuoted(_ mark: UInt8, _ kind: Token.Kind, _ name: String) -> Bool {
        while let byte = byte(at: place), byte != 0x0a {
            place += 1
            if byte == mark {
                emit(kind)
                return true
            }
            if byte == UInt8(ascii: "\\") {
                guard let escaped = self.byte(at: place), escaped != 0x0a else { break }
                place += 1
            }
        }
        return fail("unterminated \(name)")
    }

    private mutating func readRaw() -> Bool {
        guard let end = bytes[place...].firstIndex(of: UInt8(ascii: "`")) else {
            return fail("unterminated raw quoted string")
        }
        place = end + 1
        emit(.rawText)
        return true
    }

    // MARK: - Numbers

    private mutating func readNumber() -> Bool {
        var isNumber = passNumber()
        var isComplex = false
        if isNumber, let sign = byte(at: place), sign == 0x2b || sign == 0x2d {
            isNumber = passNumber() && bytes[place - 1] == UInt8(ascii: "i")
            isComplex = true
        }
        guard isNumber else {
            let text = Quoting.quote(Array(bytes[start..<place]))
            return fail("bad number syntax: \(String(decoding: text, as: UTF8.self))")
        }
        emit(isComplex ? .complexNumber : .number)
        return true
    }

    private mutating func pass(_ letters: String) -> Bool {
        guard let byte = byte(at: place), letters.utf8.contains(byte) else { return false }
        place += 1
        return true
    }

    /// Skips a number; returns false if an invalid character follows it.
    private mutating func passNumber() -> Bool {
        _ = pass("+-")
        var digits = "0123456789_"
        var exponents = "eE"
        if pass("0") {
            if pass("xX") {
                (digits, exponents) = ("0123456789abcdefABCDEF_", "pP")
            } else if pass("oO") {
                (digits, exponents) = ("01234567_", "")
            } else if pass("bB") {
                (digits, exponents) = ("01_", "")
            }
        }
        while pass(digits) {}
        if pass(".") { while pass(digits) {} }
        if pass(exponents) {
            _ = pass("+-")
            while pass("0123456789_") {}
        }
        _ = pass("i")
        guard place < bytes.count else { return true }
        let character = DecodedCharacter(bytes, at: place)
        guard Self.isAlphanumeric(character.scalar) else { return true }
        place += character.size
        return false
    }
}
