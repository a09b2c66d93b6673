import FoundationEssentials

/// A point in time, with its time zone.
public struct ZonedTime: Sendable, Equatable {
    /// Seconds since the Unix epoch.
    public var seconds: Int64
    /// The fractional second, from 0 to 999,999,999.
    public var nanoseconds: Int
    /// The time zone's offset east of UTC.
    public var offsetSeconds: Int
    /// The time zone's abbreviation, such as `UTC` or `CET`.
    public var zone: String

    /// Creates a time, by default in UTC.
    public init(
        seconds: Int64, nanoseconds: Int = 0, offsetSeconds: Int = 0, zone: String = "UTC"
    ) {
        self.seconds = seconds
        self.nanoseconds = nanoseconds
        self.offsetSeconds = offsetSeconds
        self.zone = zone
    }

    /// The same point in time in UTC.
    var inUTC: ZonedTime { ZonedTime(seconds: seconds, nanoseconds: nanoseconds) }

    /// Date components in the proleptic Gregorian calendar.
    struct Fields {
        var year: Int
        /// 1 to 12.
        var month: Int
        var day: Int
        var hour: Int
        var minute: Int
        var second: Int
        /// 0 is Sunday.
        var weekday: Int
        /// 1 is the first of January.
        var dayOfYear: Int
    }

    /// The Gregorian calendar repeats every 400 years. Dates are shifted into the cycle that begins
    /// in 1970, because `Calendar`, unlike Go, is Julian before 1582 and has a limited range.
    private static let daysPerCycle: Int = 146_097

    private static let calendar: Calendar = {
        var calendar = Calendar(identifier: .gregorian)
        calendar.timeZone = .gmt
        return calendar
    }()

    var fields: Fields {
        let local = Int(seconds) + offsetSeconds
        let cycleSeconds = Self.daysPerCycle * 86_400
        let shifted = (local % cycleSeconds + cycleSeconds) % cycleSeconds
        let parts = Self.calendar.dateComponents(
            [.year, .month, .day, .weekday, .dayOfYear],
            from: Date(timeIntervalSince1970: Double(shifted)))
        guard let year = parts.year, let month = parts.month, let day = parts.day,
            let weekday = parts.weekday, let dayOfYear = parts.dayOfYear
        else { preconditionFailure("Calendar returns the requested components") }
        return Fields(
            year: year + Self.floorDivide(local, cycleSeconds) * 400, month: month, day: day,
            hour: shifted / 3_600 % 24, minute: shifted / 60 % 60, second: shifted % 60,
            weekday: weekday - 1, dayOfYear: dayOfYear)
    }

    /// Days since 1970. The month and day may be out of range, as when 31 days are added to a date.
    static func days(year: Int, month: Int, day: Int) -> Int {
        let months = (year - 1_970) * 12 + month - 1
        let cycles = floorDivide(months, 400 * 12)
        let shifted = months - cycles * 400 * 12
        let parts = DateComponents(year: 1_970 + shifted / 12, month: shifted % 12 + 1, day: 1)
        guard let first = calendar.date(from: parts) else {
            preconditionFailure("every month has a first day")
        }
        return cycles * daysPerCycle + Int(first.timeIntervalSince1970) / 86_400 + day - 1
    }

    private static func floorDivide(_ number: Int, _ divisor: Int) -> Int {
        let quotient = number / divisor
        return number % divisor < 0 ? quotient - 1 : quotient
    }
}
