import ArgumentParser
import CMartletTime
import FoundationEssentials
import Glibc
import MartletSettings

/// An argument that is a revision, a local time, or a duration before now.
enum PointInTime: ExpressibleByArgument, Equatable {
    case revision(Int64)
    /// Milliseconds since 1970.
    case time(UInt64)

    static let help = ArgumentHelp(
        "A revision, a local time (2026-12-24 18:00, 18:00) or a duration before now (10m).",
        valueName: "when")

    init?(argument: String) { self.init(argument, now: TimeText.now) }

    init?(_ text: String, now: UInt64) {
        if let revision = Int64(text) {
            guard revision > 0 else { return nil }
            self = .revision(revision)
        } else if let ago = Self.duration(text.hasSuffix(" ago") ? String(text.dropLast(4)) : text)
        {
            self = .time(now - min(now, ago))
        } else if let time = TimeText.parse(text, now: now) {
            self = .time(time)
        } else {
            return nil
        }
    }
}

extension PointInTime {
    /// Parses a duration, which may be in days, into milliseconds.
    private static func duration(_ text: String) -> UInt64? {
        GoDuration.parse(text, maxDays: .max).map { UInt64(max($0 / .milliseconds(1), 0)) }
    }
}

/// Parses and formats times in the local time zone.
enum TimeText {
    /// Milliseconds since 1970.
    static var now: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(clamping: time.tv_sec) * 1_000 + UInt64(clamping: time.tv_nsec / 1_000_000)
    }

    /// Formats a time as `2026-12-24 18:00:05`.
    static func text(_ milliseconds: UInt64) -> String {
        format(Int(clamping: milliseconds / 1_000), "%Y-%m-%d %H:%M:%S")
    }

    /// Formats a time in the future, with the date unless it is today.
    static func clock(inSeconds seconds: Int64) -> String {
        let now = Int(clamping: now / 1_000)
        let then = now + Int(clamping: min(seconds, 1 << 40))
        let isToday = format(now, "%F") == format(then, "%F")
        return format(then, isToday ? "%H:%M:%S" : "%Y-%m-%d %H:%M:%S")
    }

    /// Formats a time in UTC, with a format of `strftime`.
    static func utc(_ seconds: Int, _ format: String) -> String {
        var seconds: time_t = seconds
        var parts = tm()
        return gmtime_r(&seconds, &parts) == nil ? "?" : text(parts, format)
    }

    private static func format(_ seconds: Int, _ format: String) -> String {
        var seconds: time_t = seconds
        var parts = tm()
        return localtime_r(&seconds, &parts) == nil ? "?" : text(parts, format)
    }

    private static func text(_ parts: tm, _ format: String) -> String {
        var parts: tm = parts
        var text = [CChar](repeating: 0, count: 64)
        let count = strftime(&text, text.count, format, &parts)
        return String(decoding: text[..<count].map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    /// Parses a date, a date and time, or a time of day, which means its latest occurrence. An ISO
    /// 8601 offset may follow.
    static func parse(_ text: String, now: UInt64) -> UInt64? {
        if let time = parse(dated: text) { return time }
        let seconds = Int(clamping: now / 1_000)
        // With an offset, the time may belong to the local tomorrow.
        return (-2...1).compactMap {
            parse(dated: format(seconds + $0 * 86_400, "%F ") + text)
        }.last { $0 <= now }
    }

    private static func parse(dated text: String) -> UInt64? {
        for format in ["%F %T", "%FT%T", "%F %R", "%FT%R", "%F"] {
            var parts = tm()
            guard let zone = scan(text, format, into: &parts) else { continue }
            var normalized: tm = parts
            let asUTC: Int = timegm(&normalized)
            // strptime accepts February 30 and 10:5, which then come back as other text.
            guard utc(asUTC, format) + zone == text else { return nil }
            parts.tm_isdst = -1
            guard zone.isEmpty || scan(zone, "%z", into: &parts) == "" else { return nil }
            let seconds: Int = zone.isEmpty ? mktime(&parts) : asUTC - parts.tm_gmtoff
            return seconds >= 0 ? UInt64(seconds) * 1_000 : nil
        }
        return nil
    }

    /// The rest of the text after what `strptime` consumed; nil if it does not match.
    private static func scan(_ text: String, _ format: String, into parts: inout tm) -> String? {
        text.withCString { martlet_strptime($0, format, &parts).map { String(cString: $0) } }
    }
}
