import MartletDurableLog
import NIOCore
import Testing

@testable import KVServer

@Suite("Sync latency of the log")
struct SyncTimesTests {
    private static let batch = DiskOperation(id: 1, lane: .log, steps: [.sync(file: "log")])
    private static let start = NIODeadline.uptimeNanoseconds(1_000_000_000_000)

    /// Records consecutive batches with these latencies in milliseconds.
    private func times(_ milliseconds: [Int64]) -> (SyncTimes, end: NIODeadline) {
        var times = SyncTimes()
        var now = Self.start
        for length in milliseconds {
            times.begin(Self.batch, at: now)
            now = now + .milliseconds(length)
            times.end(at: now)
        }
        return (times, now)
    }

    @Test("the 90th percentile ignores one slow batch in twenty, but not three")
    func percentile() {
        let (rare, end) = times([400] + Array(repeating: 2, count: 19))
        #expect(rare.microseconds(now: end) == 2_000)
        let (often, last) = times([400, 400, 400] + Array(repeating: 2, count: 17))
        #expect(often.microseconds(now: last) == 400_000)
        #expect(times([7]).0.microseconds(now: Self.start) == 7_000)
    }

    @Test("samples expire after 30 s, and only the last 128 are retained")
    func recent() {
        let (times, end) = times([400])
        #expect(times.microseconds(now: end + .seconds(29)) == 400_000)
        #expect(times.microseconds(now: end + .seconds(31)) == nil)
        let (many, last) = self.times(
            Array(repeating: 50, count: 100) + Array(repeating: 1, count: 128))
        #expect(many.microseconds(now: last) == 1_000)
    }

    @Test("a hung batch is reported before it ends, and operations without a sync are ignored")
    func hanging() {
        var (times, now) = times([2, 2])
        times.begin(Self.batch, at: now)
        #expect(times.microseconds(now: now + .milliseconds(1)) == 2_000)
        #expect(times.microseconds(now: now + .seconds(9)) == 9_000_000)
        times.end(at: now + .milliseconds(2))
        times.begin(DiskOperation(id: 2, lane: .log, steps: [.remove(file: "old")]), at: now)
        times.end(at: now + .seconds(5))
        #expect(times.microseconds(now: now + .seconds(5)) == 2_000)
    }
}
