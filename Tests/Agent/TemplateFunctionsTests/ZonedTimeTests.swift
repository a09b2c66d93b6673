import Glibc
import Testing

@testable import MartletTemplateFunctions

@Suite("Calendar fields") struct ZonedTimeTests {
    @Test(
        "dates are proleptic Gregorian, as in Go and the C library",
        arguments: [86_399, 40_000_003, 9_000_000_000_007])
    func fields(step: Int) {
        for index in -2_000...2_000 {
            var (seconds, parts) = (index * step, tm())
            gmtime_r(&seconds, &parts)
            let fields = ZonedTime(seconds: Int64(seconds)).fields
            let expected: [Int32] = [
                parts.tm_year + 1_900, parts.tm_mon + 1, parts.tm_mday, parts.tm_wday,
                parts.tm_yday + 1,
            ]
            let actual = [fields.year, fields.month, fields.day, fields.weekday, fields.dayOfYear]
            #expect(actual == expected.map { Int($0) })
            let days = ZonedTime.days(year: fields.year, month: fields.month, day: fields.day)
            let hours: Int = days * 24 + fields.hour
            let rebuilt: Int = hours * 3_600 + fields.minute * 60 + fields.second
            #expect(rebuilt == seconds)
        }
    }
}
