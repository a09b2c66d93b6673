import MartletJSONCoding
import MartletTestSupport
import Testing

@testable import MartletValidation

@Suite("Exact numbers")
struct NumberTests {
    private func number(_ text: String) throws -> ExactNumber {
        try #require(ExactNumber(Array(text.utf8)[...]), "\(text)")
    }

    @Test("numbers are ordered by value, regardless of notation")
    func order() throws {
        let texts = [
            "-1e400", "-9223372036854775809", "-1000000000000000000", "-10", "-1.5", "-1", "-1e-9",
            "0", "1e-400", "0.1", "0.10000000000000000001", "1", "9.99", "10", "999999999999999999",
            "1000000000000000000", "1000000000000000001", "12345678901234567890123", "1e400",
        ]
        let numbers = try texts.map(number)
        for (place, one) in numbers.enumerated() {
            for (otherPlace, other) in numbers.enumerated() {
                #expect(
                    (one < other) == (place < otherPlace), "\(texts[place]) \(texts[otherPlace])")
                #expect((one == other) == (place == otherPlace))
            }
        }
    }

    @Test("equal numbers in different notations are equal and have the same hash")
    func equality() throws {
        for (one, other) in [
            ("1", "1.0"), ("100", "1e2"), ("0", "-0"), ("0", "0.00e7"), ("0.5", "5e-1"),
            ("1000000000000000000", "1e18"), ("1.50", "15E-1"), ("-3", "-3.000"),
        ] {
            #expect(
                try number(one) == number(other) && number(one).hashValue == number(other).hashValue
            )
        }
    }

    @Test("multipleOf is exact, and undefined for a zero or overlong divisor")
    func multiples() throws {
        for (text, divisor, isMultiple) in [
            ("19.99", "0.01", true), ("19.995", "0.01", false), ("1e300", "7", false),
            ("7e300", "7", true),
            ("0", "3", true), ("-9", "3", true), ("500", "1000", false),
            ("1e18", "999999999999999999", false),
            ("999999999999999999e5", "999999999999999999", true), ("1", "0", nil),
            ("1", "1.0000000000000000001", nil),
        ] as [(String, String, Bool?)] {
            #expect(
                try number(text).isMultiple(of: number(divisor)) == isMultiple, "\(text) \(divisor)"
            )
        }
    }

    @Test("the number syntax check agrees with the parser")
    func grammar() {
        var random = Seeded(seed: 1)
        let letters = Array("0012-+.eE".utf8)
        var count = 0
        for _ in 0..<20_000 {
            let text = (0..<random.below(7)).map { _ in letters[random.below(letters.count)] }
            let isNumber = DecimalNumber.isNumber(text[...])
            #expect(
                isNumber == (DecimalNumber(text) != nil), "\(String(decoding: text, as: UTF8.self))"
            )
            if isNumber { count += 1 }
        }
        #expect(count > 1_000)
    }
}
