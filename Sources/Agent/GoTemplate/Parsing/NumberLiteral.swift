/// An untyped numeric constant, whose type depends on the parameter that receives it.
struct NumberLiteral: Sendable {
    /// The source text.
    let text: String
    private(set) var signed: Int64?
    private(set) var unsigned: UInt64?
    private(set) var float: Double?

    /// Parses a rune literal.
    init(character token: [UInt8]) throws(Failure) {
        text = String(decoding: token, as: UTF8.self)
        let number = try Quoting.character(token)
        signed = Int64(number)
        unsigned = UInt64(number)
        float = Double(number)
    }

    /// Parses a number in Go's syntax.
    init(_ text: String) throws(Failure) {
        self.text = text
        let integer = Self.integer(text)
        if let integer, !text.hasPrefix("+") || integer.magnitude == 0 {
            unsigned = !integer.isNegative || integer.magnitude == 0 ? integer.magnitude : nil
        }
        if let integer {
            let limit = UInt64(Int64.max) + (integer.isNegative ? 1 : 0)
            if integer.magnitude <= limit {
                signed = Int64(
                    truncatingIfNeeded: integer.isNegative
                        ? 0 &- integer.magnitude : integer.magnitude)
            }
        }
        if let signed {
            float = Double(signed)
        } else if let unsigned {
            float = Double(unsigned)
        } else if let value = Self.float(text) {
            guard text.contains(where: { ".eEpP".contains($0) }) else {
                throw Failure("integer overflow: \(Quoting.quote(text))")
            }
            float = value
            signed = Int64(exactly: value)
            unsigned = UInt64(exactly: value)
        } else {
            throw Failure("illegal number syntax: \(Quoting.quote(text))")
        }
    }

    /// Whether the constant's default type is floating-point.
    var isFloat: Bool {
        guard text.first != "'" else { return false }
        let isHexadecimal = text.hasPrefix("0x") || text.hasPrefix("0X")
        return text.contains { (isHexadecimal ? "pP" : ".eEpP").contains($0) }
    }

    private static func integer(_ text: String) -> (magnitude: UInt64, isNegative: Bool)? {
        var rest = text[...]
        let isNegative = rest.first == "-"
        if isNegative || rest.first == "+" { rest.removeFirst() }
        guard hasValidUnderscores(rest) else { return nil }
        var radix = 10
        let prefix = rest.prefix(2).lowercased()
        if let known = ["0x": 16, "0o": 8, "0b": 2][prefix] {
            radix = known
            rest.removeFirst(2)
        } else if rest.count > 1, rest.first == "0" {
            radix = 8
            rest.removeFirst()
        }
        rest.removeAll { $0 == "_" }
        guard let first = rest.first, first != "+", first != "-",
            let magnitude = UInt64(rest, radix: radix)
        else { return nil }
        return (magnitude, isNegative)
    }

    private static func float(_ text: String) -> Double? {
        let unsigned = text.drop { $0 == "+" || $0 == "-" }
        guard hasValidUnderscores(unsigned) else { return nil }
        let isHexadecimal = unsigned.prefix(2).lowercased() == "0x"
        // A hexadecimal float requires an exponent.
        guard !isHexadecimal || unsigned.contains(where: { "pP".contains($0) }) else { return nil }
        guard !unsigned.lowercased().contains("i") else { return nil }
        let value = Double(text.filter { $0 != "_" })
        return value?.isFinite == true ? value : nil
    }

    /// An underscore is valid only between digits, or between a base prefix and a digit.
    private static func hasValidUnderscores(_ text: Substring) -> Bool {
        guard text.contains("_") else { return true }
        var rest = text
        var wasDigit = false
        if ["0b", "0o", "0x"].contains(text.prefix(2).lowercased()) {
            rest.removeFirst(2)
            wasDigit = true
        }
        var wasUnderscore = false
        for character in rest {
            if character == "_" {
                guard wasDigit else { return false }
                wasUnderscore = true
                wasDigit = false
            } else {
                let isDigit = character.isHexDigit
                guard isDigit || !wasUnderscore else { return false }
                wasDigit = isDigit
                wasUnderscore = false
            }
        }
        return !wasUnderscore
    }
}
