/// Formats floating-point numbers as Go does.
package enum FloatText {
    /// Formats a number for a `printf` verb: e, E, f, g, G, x, X or b. Without a precision, it uses
    /// the shortest digits that uniquely identify the number.
    package static func text(
        _ value: Double, shape: UnicodeScalar = "g", precision: Int? = nil
    ) -> String {
        guard !value.isNaN else { return "NaN" }
        guard value.isFinite else { return value < 0 ? "-Inf" : "+Inf" }
        let sign = value.sign == .minus ? "-" : ""
        let text: String
        switch shape {
        case "b":
            let isNormal = value.exponentBitPattern != 0
            let significand = value.significandBitPattern | (isNormal ? 1 << 52 : 0)
            let exponent = (isNormal ? Int(value.exponentBitPattern) : 1) - 1_075
            text = "\(significand)p\(exponent < 0 ? "" : "+")\(exponent)"
        case "x", "X": text = hexadecimal(value.magnitude, precision: precision)
        case "f": text = fixed(value, precision: precision)
        case "e", "E": text = scientific(value, precision: precision)
        default: text = general(value, precision: precision)
        }
        return sign + (["E", "G", "X"].contains(shape) ? text.uppercased() : text)
    }

    private static func rounded(_ value: Double, to count: (DecimalDigits) -> Int) -> DecimalDigits
    {
        var digits = DecimalDigits(exact: value)
        digits.round(to: count(digits))
        return digits
    }

    private static func fixed(_ value: Double, precision: Int?) -> String {
        guard let precision else {
            let digits = DecimalDigits(shortest: value)
            return fixed(digits, precision: max(0, digits.digits.count - digits.point))
        }
        return fixed(rounded(value) { $0.point + precision }, precision: precision)
    }

    private static func fixed(_ digits: DecimalDigits, precision: Int) -> String {
        let letters = digits.digits.map { $0 + UInt8(ascii: "0") }
        func zeros(_ count: Int) -> [UInt8] {
            Array(repeating: UInt8(ascii: "0"), count: max(0, count))
        }
        let point = digits.point
        var text = letters.prefix(max(0, point)) + zeros(point - letters.count)
        if text.isEmpty { text = [UInt8(ascii: "0")] }
        if precision > 0 {
            text.append(UInt8(ascii: "."))
            let leading = zeros(min(precision, -point))
            let rest = letters.dropFirst(max(0, point)).prefix(precision - leading.count)
            text += leading + rest + zeros(precision - leading.count - rest.count)
        }
        return String(decoding: text, as: UTF8.self)
    }

    private static func scientific(_ value: Double, precision: Int?) -> String {
        guard let precision else {
            let digits = DecimalDigits(shortest: value)
            return scientific(digits, precision: max(0, digits.digits.count - 1))
        }
        return scientific(rounded(value) { _ in precision + 1 }, precision: precision)
    }

    private static func scientific(_ digits: DecimalDigits, precision: Int) -> String {
        var text = String(digits.digits.first ?? 0)
        if precision > 0 {
            let rest = digits.digits.dropFirst().prefix(precision)
            text += "." + rest.map(String.init).joined()
            text += String(repeating: "0", count: precision - rest.count)
        }
        let exponent = digits.digits.isEmpty ? 0 : digits.point - 1
        return text + "e" + signed(exponent)
    }

    /// Formats an exponent with a sign and at least two digits.
    private static func signed(_ exponent: Int) -> String {
        (exponent < 0 ? "-" : "+") + String(abs(exponent), digits: 2)
    }

    private static func general(_ value: Double, precision: Int?) -> String {
        let wanted = precision.map { max(1, $0) }
        let digits =
            wanted.map { wanted in rounded(value) { _ in wanted } }
            ?? DecimalDigits(shortest: value)
        let count = digits.digits.count
        // The exponent from which scientific notation is used: 6 if no precision is given.
        var bound = wanted ?? 6
        if wanted != nil, bound > count, count >= digits.point { bound = count }
        let exponent = digits.point - 1
        if exponent < -4 || exponent >= bound {
            return scientific(digits, precision: max(0, min(wanted ?? count, count) - 1))
        }
        return fixed(digits, precision: max(0, count - digits.point))
    }

    /// Formats a number such as `0x1.8p+01`.
    private static func hexadecimal(_ value: Double, precision: Int?) -> String {
        guard value != 0 else {
            let zeros = String(repeating: "0", count: precision ?? 0)
            return "0x0" + (zeros.isEmpty ? "" : "." + zeros) + "p+00"
        }
        var exponent = Int(value.exponent)
        // One bit before the binary point and 52 after it.
        var bits = value.significand.significandBitPattern | 1 << 52
        if let precision, precision < 13 {
            let dropped = UInt64(52 - 4 * precision)
            let rest = bits & (1 << dropped - 1)
            let half: UInt64 = 1 << (dropped - 1)
            bits >>= dropped
            if rest > half || (rest == half && bits & 1 == 1) { bits += 1 }
            bits <<= dropped
            if bits >> 53 == 1 {
                bits >>= 1
                exponent += 1
            }
        }
        var fraction = String(bits & (1 << 52 - 1), radix: 16, digits: 13)
        if let precision {
            fraction = String(fraction.prefix(precision))
            fraction += String(repeating: "0", count: precision - fraction.count)
        } else {
            while fraction.hasSuffix("0") { fraction.removeLast() }
        }
        return "0x1" + (fraction.isEmpty ? "" : "." + fraction) + "p" + signed(exponent)
    }
}
