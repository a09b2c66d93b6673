import MartletJSONCoding

/// A JSON number with exact precision. Most are small integers, which have a cheap representation.
enum ExactNumber: Hashable, Sendable {
    /// An integer of at most 18 digits.
    case small(Int)
    /// Any other number. It never holds a small integer, so each number has one representation.
    case other(DecimalNumber)

    private static let maxSmallDigits = 18

    /// Parses a JSON number; fails if the text is not one.
    init?(_ text: ArraySlice<UInt8>) {
        if let small = Self.small(text) {
            self = .small(small)
            return
        }
        guard let number = DecimalNumber(text) else { return nil }
        if let whole = number.integer(Int.self), whole.magnitude < 1_000_000_000_000_000_000 {
            self = .small(whole)
        } else {
            self = .other(number)
        }
    }

    private static func small(_ text: ArraySlice<UInt8>) -> Int? {
        let digits = text.first == UInt8(ascii: "-") ? text.dropFirst() : text
        guard 1...maxSmallDigits ~= digits.count, digits.first != 0x30 || digits.count == 1 else {
            return nil
        }
        var value = 0
        for digit in digits {
            guard 0x30...0x39 ~= digit else { return nil }
            value = value * 10 + Int(digit) - 0x30
        }
        return digits.count == text.count ? value : -value
    }

    private var decimal: DecimalNumber {
        switch self {
        case .other(let number): return number
        case .small(let value):
            guard let number = DecimalNumber(String(value).utf8) else {
                preconditionFailure("a formatted integer is not a valid number")
            }
            return number
        }
    }

    /// Whether the number has no fractional part, as in `1` or `1.0`.
    var isInteger: Bool {
        switch self {
        case .small: true
        case .other(let number): number.isWhole
        }
    }

    /// Returns whether this is a multiple of `other`, or nil if `other` is zero or has too many
    /// digits.
    func isMultiple(of other: ExactNumber) -> Bool? {
        if case .small(let value) = self, case .small(let divisor) = other, divisor != 0 {
            return value % divisor == 0
        }
        return decimal.isMultiple(of: other.decimal)
    }
}

extension ExactNumber: Comparable {
    static func < (left: ExactNumber, right: ExactNumber) -> Bool {
        if case .small(let one) = left, case .small(let other) = right { return one < other }
        return left.decimal < right.decimal
    }
}
