/// Durations in Go's syntax, such as `500ms`, `2s` and `1m30s`. A bare number means seconds.
public enum GoDuration {
    private static let units: [(name: String, nanoseconds: Double)] = [
        ("ns", 1), ("us", 1e3), ("µs", 1e3), ("μs", 1e3), ("ms", 1e6), ("s", 1e9), ("m", 60e9),
        ("h", 3600e9),
    ]

    /// Parses a duration; returns nil if the string is invalid.
    public static func parse(_ text: String) -> Duration? {
        let withUnit = text.allSatisfy(isPartOfNumber) ? text + "s" : text
        guard let total = nanoseconds(withUnit[...]), total < Double(Int64.max) else { return nil }
        return .nanoseconds(Int64(total))
    }

    /// Like `parse`, and also accepts whole days (`2d`) up to a limit.
    package static func parse(_ text: String, maxDays: UInt32) -> Duration? {
        guard text.last == "d" else { return parse(text) }
        guard let days = UInt32(text.dropLast()), days <= maxDays else { return nil }
        return .seconds(Int64(days) * 86_400)
    }

    /// Go's own syntax: an optional sign, and a unit on every number except a lone `0`.
    package static func signedNanoseconds(_ text: String) -> Int64? {
        let isNegative = text.first == "-"
        let magnitude = text.dropFirst(isNegative || text.first == "+" ? 1 : 0)
        if magnitude == "0" { return 0 }
        return nanoseconds(magnitude).flatMap { Int64(exactly: (isNegative ? -$0 : $0).rounded()) }
    }

    private static func isPartOfNumber(_ character: Character) -> Bool {
        character.isASCII && (character.isNumber || character == ".")
    }

    private static func nanoseconds(_ text: Substring) -> Double? {
        var rest = text
        var total = 0.0
        repeat {
            let digits = rest.prefix(while: isPartOfNumber)
            let name = rest[digits.endIndex...].prefix { !isPartOfNumber($0) }
            guard let number = Double(digits), let unit = units.first(where: { $0.name == name })
            else { return nil }
            total += number * unit.nanoseconds
            rest = rest[name.endIndex...]
        } while !rest.isEmpty
        return total
    }

    /// Formats as Go does: `1.5ms`, `1h30m0s`.
    package static func text(nanoseconds: Int64) -> String {
        let sign = nanoseconds < 0 ? "-" : ""
        let size = nanoseconds.magnitude
        switch size {
        case 0: return "0s"
        case ..<1_000: return "\(sign)\(size)ns"
        case ..<1_000_000: return "\(sign)\(decimal(size, per: 1_000))µs"
        case ..<1_000_000_000: return "\(sign)\(decimal(size, per: 1_000_000))ms"
        default:
            let (minutes, rest) = size.quotientAndRemainder(dividingBy: 60_000_000_000)
            let hoursText = minutes >= 60 ? "\(minutes / 60)h" : ""
            let minutesText = minutes > 0 ? "\(minutes % 60)m" : ""
            return "\(sign)\(hoursText)\(minutesText)\(decimal(rest, per: 1_000_000_000))s"
        }
    }

    /// Formats a duration for a message, rounded to milliseconds: `5s`, `250ms`.
    package static func text(rounding duration: Duration) -> String {
        let milliseconds: Double = (duration / .milliseconds(1)).rounded()
        return text(nanoseconds: Int64(exactly: milliseconds * 1e6) ?? .max)
    }

    private static func decimal(_ value: UInt64, per unit: UInt64) -> String {
        var digits = String(unit + value % unit).dropFirst()
        while digits.last == "0" { digits.removeLast() }
        return "\(value / unit)" + (digits.isEmpty ? "" : "." + digits)
    }
}
