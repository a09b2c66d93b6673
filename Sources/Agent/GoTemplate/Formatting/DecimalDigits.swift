/// The decimal digits of a floating-point number: 0.d₁d₂d₃… × 10^point.
struct DecimalDigits {
    /// Digit values from 0 to 9, without leading or trailing zeros.
    private(set) var digits: [UInt8]
    /// The position of the decimal point within `digits`.
    private(set) var point: Int

    private init(digits: [UInt8], point: Int) {
        let leading = digits.prefix { $0 == 0 }.count
        self.digits = Array(digits[leading...])
        self.point = point - leading
        trim()
    }

    private mutating func trim() {
        while digits.last == 0 { digits.removeLast() }
        if digits.isEmpty { point = 0 }
    }

    /// The shortest digits that uniquely identify the number, which is also what Swift prints.
    init(shortest value: Double) {
        var digits: [UInt8] = []
        var point: Int?
        var exponent = 0
        let text = Array(value.magnitude.description.utf8)
        for (offset, character) in text.enumerated() {
            if character == UInt8(ascii: ".") {
                point = digits.count
            } else if character == UInt8(ascii: "e") {
                exponent = Int(String(decoding: text[(offset + 1)...], as: UTF8.self)) ?? 0
                break
            } else {
                digits.append(character - UInt8(ascii: "0"))
            }
        }
        self.init(digits: digits, point: (point ?? digits.count) + exponent)
    }

    /// The exact digits. Every binary fraction has a finite decimal expansion, of at most 767
    /// digits.
    init(exact value: Double) {
        guard value != 0 else {
            self.init(digits: [], point: 0)
            return
        }
        let isNormal = value.exponentBitPattern != 0
        var number = [UInt32]()
        let significand = value.significandBitPattern | (isNormal ? 1 << 52 : 0)
        for limb in [significand % 1_000_000_000, significand / 1_000_000_000] {
            number.append(UInt32(limb))
        }
        let exponent = (isNormal ? Int(value.exponentBitPattern) : 1) - 1_075
        // For a negative exponent, 2^-n is 5^n / 10^n.
        let factor: UInt64 = exponent < 0 ? 5 : 2
        for _ in 0..<abs(exponent) { Self.multiply(&number, by: factor) }
        var digits: [UInt8] = []
        for limb in number.reversed() {
            let text = Array(String(limb).utf8).map { $0 - UInt8(ascii: "0") }
            digits += Array(repeating: 0, count: 9 - text.count) + text
        }
        self.init(digits: digits, point: digits.count + min(0, exponent))
    }

    /// Multiplies a big integer that has nine digits per limb, least significant limb first.
    private static func multiply(_ number: inout [UInt32], by factor: UInt64) {
        var carry: UInt64 = 0
        for index in number.indices {
            let product = UInt64(number[index]) * factor + carry
            number[index] = UInt32(product % 1_000_000_000)
            carry = product / 1_000_000_000
        }
        if carry > 0 { number.append(UInt32(carry)) }
    }

    /// Rounds to `count` digits, with ties to even.
    mutating func round(to count: Int) {
        guard count >= 0 else {
            digits = []
            point = 0
            return
        }
        guard count < digits.count else { return }
        let isHalf = digits[count] == 5 && count + 1 == digits.count
        let isUp = isHalf ? count > 0 && digits[count - 1] % 2 == 1 : digits[count] >= 5
        digits.removeSubrange(count...)
        if isUp {
            while digits.last == 9 { digits.removeLast() }
            if let last = digits.indices.last {
                digits[last] += 1
            } else {
                digits = [1]
                point += 1
            }
        }
        trim()
    }
}
