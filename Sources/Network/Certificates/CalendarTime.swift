import SwiftASN1

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// A point in time in a certificate or revocation list.
package struct CalendarTime: Equatable, Sendable {
    /// Seconds since 1970.
    package let seconds: Int64

    package init(seconds: Int64) { self.seconds = seconds }

    /// Decodes a UTCTime or GeneralizedTime.
    init(_ node: ASN1Node) throws {
        let time: GeneralizedTime
        if node.identifier == .utcTime {
            let short = try UTCTime(derEncoded: node)
            time = try GeneralizedTime(
                year: short.year, month: short.month, day: short.day, hours: short.hours,
                minutes: short.minutes, seconds: short.seconds, fractionalSeconds: 0)
        } else {
            time = try GeneralizedTime(derEncoded: node)
        }
        var parts = tm()
        parts.tm_year = Int32(time.year - 1_900)
        parts.tm_mon = Int32(time.month - 1)
        parts.tm_mday = Int32(time.day)
        parts.tm_hour = Int32(time.hours)
        parts.tm_min = Int32(time.minutes)
        parts.tm_sec = Int32(time.seconds)
        seconds = Int64(timegm(&parts))
    }

    /// The time formatted for messages, such as `2026-12-19 10:05 UTC`.
    package var text: String {
        var time = time_t(seconds)
        var parts = tm()
        gmtime_r(&time, &parts)
        var text = [CChar](repeating: 0, count: 64)
        let count = strftime(&text, text.count, "%Y-%m-%d %H:%M UTC", &parts)
        return String(decoding: text[..<count].map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}
