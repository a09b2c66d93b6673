/// An exact JSON number. A `Double` cannot represent all 64-bit integers, and some programs write
/// them as `1e+15`.
package struct DecimalNumber: Hashable, Sendable {
    private var isNegative = false
    /// The significant digits, without leading or trailing zeros; empty for zero.
    private var digits: ArraySlice<UInt8> = []
    /// The power of ten by which the digits are multiplied.
    private var exponent = 0

    /// Larger exponents are clamped to this, which is far beyond any integer type.
    private static let exponentLimit = 1_000_000

    /// Returns nil if the text is not a JSON number.
    package init?(_ text: some Sequence<UInt8>) {
        var rest = Array(text)[...]
        if rest.first == UInt8(ascii: "-") {
            isNegative = true
            rest.removeFirst()
        }
        let whole = Self.takeDigits(&rest)
        guard !whole.isEmpty, whole.count == 1 || whole.first != UInt8(ascii: "0") else {
            return nil
        }
        digits = whole
        if rest.first == UInt8(ascii: ".") {
            rest.removeFirst()
            let fraction = Self.takeDigits(&rest)
            guard !fraction.isEmpty else { return nil }
            digits += fraction
            exponent = -fraction.count
        }
        if rest.first == UInt8(ascii: "e") || rest.first == UInt8(ascii: "E") {
            rest.removeFirst()
            let sign = rest.first
            if sign == UInt8(ascii: "-") || sign == UInt8(ascii: "+") { rest.removeFirst() }
            let power = Self.takeDigits(&rest)
            guard !power.isEmpty else { return nil }
            let value = power.reduce(0) {
                min($0 * 10 + Int($1 - UInt8(ascii: "0")), Self.exponentLimit)
            }
            exponent += sign == UInt8(ascii: "-") ? -value : value
        }
        guard rest.isEmpty else { return nil }
        digits = digits.drop { $0 == UInt8(ascii: "0") }
        while digits.last == UInt8(ascii: "0") {
            digits.removeLast()
            exponent += 1
        }
        // Zero has a single representation.
        if digits.isEmpty {
            isNegative = false
            exponent = 0
        }
    }

    /// Whether a text is a JSON number. This is much faster than parsing it.
    package static func isNumber(_ text: ArraySlice<UInt8>) -> Bool {
        var position = text.startIndex
        func skipDigits() -> Int {
            let start = position
            while position < text.endIndex, 0x30...0x39 ~= text[position] { position += 1 }
            return position - start
        }
        if text.first == UInt8(ascii: "-") { position += 1 }
        let first = position
        let wholeCount = skipDigits()
        let hasLeadingZero: Bool = wholeCount > 1 && text[first] == UInt8(ascii: "0")
        guard wholeCount > 0, !hasLeadingZero else { return false }
        if position < text.endIndex, text[position] == UInt8(ascii: ".") {
            position += 1
            guard skipDigits() > 0 else { return false }
        }
        if position < text.endIndex, text[position] | 0x20 == UInt8(ascii: "e") {
            position += 1
            if position < text.endIndex, text[position] == 0x2b || text[position] == 0x2d {
                position += 1
            }
            guard skipDigits() > 0 else { return false }
        }
        return position == text.endIndex
    }

    private static func takeDigits(_ rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        let digits = rest.prefix { $0 >= UInt8(ascii: "0") && $0 <= UInt8(ascii: "9") }
        rest = rest.dropFirst(digits.count)
        return digits
    }

    /// The number as an integer of this type; nil if it has a fraction or is out of range.
    package func integer<Value: FixedWidthInteger>(_ type: Value.Type = Value.self) -> Value? {
        guard !digits.isEmpty else { return 0 }
        guard exponent >= 0 else { return nil }
        var value: Value = 0
        func append(_ digit: UInt8) -> Bool {
            let (product, overflow) = value.multipliedReportingOverflow(by: 10)
            // Accumulate negatively, because the minimum value has no positive counterpart.
            let (sum, carry) =
                isNegative
                ? product.subtractingReportingOverflow(Value(digit))
                : product.addingReportingOverflow(Value(digit))
            value = sum
            return !overflow && !carry
        }
        for digit in digits where !append(digit - UInt8(ascii: "0")) { return nil }
        for _ in 0..<exponent where !append(0) { return nil }
        return value
    }

    /// Whether the number is an integer, as `1.0` is.
    package var isWhole: Bool { exponent >= 0 }

    /// Whether the number is an exact multiple of another; nil if that is zero or has more than 18
    /// digits.
    package func isMultiple(of other: DecimalNumber) -> Bool? {
        guard !other.digits.isEmpty, other.digits.count <= 18 else { return nil }
        guard !digits.isEmpty else { return true }
        // The digits have no trailing zeros, so a number with a lower exponent cannot be a
        // multiple.
        guard exponent >= other.exponent else { return false }
        let divisor = other.digits.reduce(UInt64(0)) { $0 * 10 + UInt64($1 - UInt8(ascii: "0")) }
        func rest(_ left: UInt64, times right: UInt64) -> UInt64 {
            divisor.dividingFullWidth((left % divisor).multipliedFullWidth(by: right % divisor))
                .remainder
        }
        var remainder = digits.reduce(UInt64(0)) {
            (rest($0, times: 10) + UInt64($1 - UInt8(ascii: "0"))) % divisor
        }
        // Multiply by ten to the power of the exponents' difference, by repeated squaring.
        var power = UInt64(10)
        var zeros = exponent - other.exponent
        while zeros > 0 {
            if zeros & 1 == 1 { remainder = rest(remainder, times: power) }
            power = rest(power, times: power)
            zeros >>= 1
        }
        return remainder == 0
    }
}

extension DecimalNumber: Comparable {
    /// Compares exactly, for any number of digits.
    package static func < (left: DecimalNumber, right: DecimalNumber) -> Bool {
        guard left.isNegative == right.isNegative else { return left.isNegative }
        return left.isNegative ? right.isCloserToZero(than: left) : left.isCloserToZero(than: right)
    }

    private func isCloserToZero(than other: DecimalNumber) -> Bool {
        guard !digits.isEmpty, !other.digits.isEmpty else {
            return digits.isEmpty && !other.digits.isEmpty
        }
        let size = digits.count + exponent
        let otherSize = other.digits.count + other.exponent
        return size == otherSize
            ? digits.lexicographicallyPrecedes(other.digits) : size < otherSize
    }
}
