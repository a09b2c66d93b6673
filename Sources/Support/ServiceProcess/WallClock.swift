import FoundationEssentials
import Glibc

/// The wall-clock time. No timeout depends on it.
package enum WallClock {
    /// Microseconds since 1970.
    package static var now: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return microseconds(time)
    }

    package static func microseconds(_ time: timespec) -> UInt64 {
        UInt64(clamping: time.tv_sec) * 1_000_000 + UInt64(clamping: time.tv_nsec) / 1_000
    }

    /// The current time in ISO 8601, in UTC with milliseconds.
    package static var text: String { text(milliseconds: now / 1_000) }

    /// Formats a Unix time in milliseconds in the same way.
    package static func text(milliseconds: UInt64) -> String {
        Date(timeIntervalSince1970: Double(milliseconds) / 1_000).formatted(
            .iso8601.year().month().day().timeZone(separator: .omitted)
                .time(includingFractionalSeconds: true))
    }
}
