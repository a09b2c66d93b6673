import MartletGoTemplate

/// Resolves plain (unquoted) YAML scalars by the rules of YAML 1.1, as go-yaml does: `yes` is true,
/// and `010` is eight.
enum YAMLScalar {
    private enum Word {
        case bool(Bool)
        case null
        case float(Double)

        var value: Value {
            switch self {
            case .bool(let value): .bool(value)
            case .null: .null
            case .float(let number): .float(number)
            }
        }
    }

    private static let words: [String: Word] = {
        var words: [String: Word] = [:]
        func add(_ value: Word, _ names: [String]) {
            for name in names {
                words[name] = value
                words[name.uppercased()] = value
                let capital = name.prefix(1).uppercased() + name.dropFirst()
                words[capital] = value
            }
        }
        add(.bool(true), ["y", "yes", "true", "on"])
        add(.bool(false), ["n", "no", "false", "off"])
        add(.null, ["", "~", "null"])
        for (name, value) in [("nan", Double.nan), ("inf", .infinity)] {
            let forms = [name, name.uppercased(), name == "nan" ? "NaN" : "Inf"]
            for form in forms {
                words["." + form] = .float(value)
                guard name == "inf" else { continue }
                words["+." + form] = .float(value)
                words["-." + form] = .float(-value)
            }
        }
        return words
    }()

    /// The value of a plain scalar; a string if it matches no other type.
    static func value(of text: String) -> Value {
        if let word = words[text] { return word.value }
        guard let first = text.utf8.first, "+-.0123456789".utf8.contains(first) else {
            return .string(text)
        }
        let plain = text.replacing("_", with: "")
        if first == UInt8(ascii: ".") {
            guard areUnderscoresBetweenDigits(text) else { return .string(text) }
        } else {
            if isDate(text) { return .string(text) }
            if let number = integer(plain) { return number }
        }
        guard looksLikeFloat(plain), let number = Double(plain), number.isFinite else {
            return .string(text)
        }
        return .float(number)
    }

    /// Whether a string would be parsed as another type without quotes.
    static func needsQuotes(_ text: String) -> Bool {
        if isDate(text) || isBase60(text) { return true }
        if case .text = value(of: text) { return false }
        return true
    }

    private static func integer(_ text: String) -> Value? {
        var digits = text[...]
        let isNegative = digits.first == "-"
        if isNegative || digits.first == "+" { digits.removeFirst() }
        var radix = 10
        if let known = ["0x": 16, "0o": 8, "0b": 2][digits.prefix(2).lowercased()] {
            radix = known
            digits.removeFirst(2)
        } else if digits.count > 1, digits.first == "0" {
            radix = 8
        }
        guard digits.first != "+", digits.first != "-" else { return nil }
        if let number = Int64((isNegative ? "-" : "") + digits, radix: radix) {
            return .integer(number)
        }
        guard !isNegative, let number = UInt64(digits, radix: radix) else { return nil }
        return .unsigned(number)
    }

    private static func areUnderscoresBetweenDigits(_ text: String) -> Bool {
        let pieces = text.split(separator: "_", omittingEmptySubsequences: false)
        return zip(pieces, pieces.dropFirst()).allSatisfy { left, right in
            [left.last, right.first].allSatisfy { $0.map { $0.isASCII && $0.isNumber } ?? false }
        }
    }

    private static func looksLikeFloat(_ text: String) -> Bool {
        text.utf8.allSatisfy { "0123456789.eE+-".utf8.contains($0) }
            && text.utf8.contains { $0 >= 0x30 && $0 <= 0x39 }
    }

    /// Whether a string is a date such as `2006-1-2`, with an optional time.
    static func isDate(_ text: String) -> Bool {
        let parts = text.split(separator: "-", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0].utf8.count == 4, isNumber(parts[0], upTo: 9_999),
            isNumber(parts[1], upTo: 12)
        else { return false }
        let day = parts[2].prefix { $0.isASCII && $0.isNumber }
        guard day.count <= 2, isNumber(day, upTo: 31) else { return false }
        let rest = parts[2].dropFirst(day.count)
        guard let separator = rest.first else { return true }
        let time = rest.dropFirst().prefix { !"Zz+-.".contains($0) }
            .split(separator: ":", omittingEmptySubsequences: false)
        guard "Tt ".contains(separator), time.count == 3 else { return false }
        let hasZone = rest.dropFirst().contains { "Z+-".contains($0) }
        return isNumber(time[0], upTo: 23) && isNumber(time[1], upTo: 59)
            && isNumber(time[2], upTo: 59) && hasZone == (separator != " ")
    }

    private static func isNumber(_ text: some StringProtocol, upTo limit: Int) -> Bool {
        guard !text.isEmpty, text.utf8.allSatisfy({ $0 >= 0x30 && $0 <= 0x39 }) else {
            return false
        }
        return Int(text).map { $0 <= limit } ?? false
    }

    /// Whether a string such as `12:30` is a base-60 number to other YAML 1.1 parsers.
    private static func isBase60(_ text: String) -> Bool {
        let parts = text.drop { $0 == "+" || $0 == "-" }
            .split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count > 1, let first = parts.first?.first, first.isASCII, first.isNumber else {
            return false
        }
        let whole = parts.last?.split(separator: ".", omittingEmptySubsequences: false).first ?? ""
        return isNumber(parts[0].replacing("_", with: ""), upTo: .max)
            && (parts[1..<(parts.count - 1)] + [whole]).allSatisfy {
                $0.count <= 2 && isNumber($0, upTo: 59)
            }
    }
}
