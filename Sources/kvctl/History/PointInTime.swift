import ArgumentParser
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

    private static func format(_ seconds: Int, _ format: String) -> String {
        var seconds = seconds
        var parts = tm()
        guard localtime_r(&seconds, &parts) != nil else { return "?" }
        var text = [CChar](repeating: 0, count: 64)
        let count = strftime(&text, text.count, format, &parts)
        return String(decoding: text[..<count].map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    /// Parses a date, a date and time, or a time of day, which means its latest occurrence. An ISO
    /// 8601 offset may follow.
    static func parse(_ text: String, now: UInt64) -> UInt64? {
        var rest = text[...]
        var parts = tm()
        var isToday = false
        if let date = Numbers.take(&rest, digits: [4, 2, 2], separator: "-") {
            parts.tm_year = date[0] - 1_900
            parts.tm_mon = date[1] - 1
            parts.tm_mday = date[2]
            if rest.isEmpty { return seconds(of: parts, zone: nil) }
            guard let separator = rest.popFirst(), separator == "T" || separator == " " else {
                return nil
            }
        } else {
            var today = Int(clamping: now / 1_000)
            guard localtime_r(&today, &parts) != nil else { return nil }
            parts.tm_sec = 0
            isToday = true
        }
        guard let time = Numbers.take(&rest, digits: [2, 2], separator: ":") else { return nil }
        parts.tm_hour = time[0]
        parts.tm_min = time[1]
        if rest.first == ":" {
            rest.removeFirst()
            guard let second = Numbers.take(&rest, digits: [2], separator: ":") else { return nil }
            parts.tm_sec = second[0]
        }
        guard !rest.isEmpty else {
            guard let time = seconds(of: parts, zone: nil) else { return nil }
            guard isToday, time > now else { return time }
            // A time of day that is still ahead today means yesterday.
            parts.tm_mday -= 1
            parts.tm_isdst = -1
            return UInt64(clamping: mktime(&parts)) * 1_000
        }
        if rest == "Z" { return seconds(of: parts, zone: 0) }
        guard let sign = rest.popFirst(), sign == "+" || sign == "-",
            let zone = Numbers.take(&rest, digits: [2, 2], separator: ":"), rest.isEmpty
        else { return nil }
        let east = Int(zone[0]) * 3_600 + Int(zone[1]) * 60
        return seconds(of: parts, zone: sign == "+" ? east : -east)
    }

    /// - Parameter zone: the UTC offset in seconds; nil for the local time zone.
    private static func seconds(of parts: tm, zone: Int?) -> UInt64? {
        // Check the ranges, because mktime would normalize May 40 to June 9.
        guard (0...11).contains(parts.tm_mon), (1...31).contains(parts.tm_mday),
            (0...23).contains(parts.tm_hour), (0...59).contains(parts.tm_min),
            (0...60).contains(parts.tm_sec)
        else { return nil }
        var parts = parts
        parts.tm_isdst = -1
        let seconds = zone.map { timegm(&parts) - $0 } ?? mktime(&parts)
        return seconds >= 0 ? UInt64(seconds) * 1_000 : nil
    }
}

private enum Numbers {
    /// Consumes fixed-width numbers from the start of the text. On failure, the text is unchanged.
    static func take(
        _ text: inout Substring, digits: [Int], separator: Character
    ) -> [Int32]? {
        var rest = text
        var numbers: [Int32] = []
        for (place, count) in digits.enumerated() {
            if place > 0 {
                guard rest.first == separator else { return nil }
                rest.removeFirst()
            }
            let part = rest.prefix(count)
            guard part.utf8.count == count, part.allSatisfy(\.isNumber), let number = Int32(part)
            else { return nil }
            numbers.append(number)
            rest = rest.dropFirst(count)
        }
        text = rest
        return numbers
    }
}
