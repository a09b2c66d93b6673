import KVCore
import MartletRaftCore

/// Checks that the timestamps of committed entries never decrease, except after a timestamp from a
/// clock that was more than 10 seconds ahead.
struct TimestampMonotonicity {
    private var last: UInt64 = 0

    mutating func observe(_ envelope: Envelope, at position: LogPosition) throws(Violation) {
        guard envelope.time > 0 else { return }
        Check.timestampMonotonicity.decided()
        guard
            envelope.time >= last
                || Exemption.timestampAfterFastClock.applies(if: last > envelope.time + 10_000)
        else {
            throw Violation(
                "TimestampMonotonicity",
                "entry \(position.label) has timestamp \(envelope.time), earlier than \(last)")
        }
        last = envelope.time
    }
}
