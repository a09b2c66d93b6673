import KVCore
import MartletRaftCore

/// The source of the timestamps that a leader gives its entries. They are informational, and
/// correctness does not depend on them.
struct EntryClock {
    /// The most that the last timestamp may be ahead of the wall clock. A larger lead is treated as
    /// a clock error.
    static let maxLeadMilliseconds: UInt64 = 10_000

    /// The wall clock minus this member's monotonic clock, in microseconds.
    var wallOffset: Int64 = 0
    /// The timestamp of the newest entry in the log.
    var last: UInt64 = 0

    /// Returns this member's wall clock time, in milliseconds since 1970.
    func wall(now: Microseconds) -> UInt64 {
        UInt64(clamping: (Int64(clamping: now) + wallOffset) / 1_000)
    }

    /// Returns the timestamp for a new entry. It is never earlier than the last one, unless that
    /// came from a clock that was far ahead.
    func next(now: Microseconds) -> UInt64 {
        let wall = wall(now: now)
        return last > wall + EntryClock.maxLeadMilliseconds ? wall : max(wall, last)
    }

    /// Records the timestamp of an appended entry. A rejected proposal does not advance the clock.
    @inline(__always)
    mutating func note(_ entry: [UInt8]) {
        let time = Envelope.time(of: entry)
        if time > 0 { last = time }
    }
}
