import MartletByteCoding

/// Maps wall clock times to revisions, so that users can query by time. The resolution is one
/// second for the last minutes, and half a percent of the age for earlier times.
///
/// Marks are in revision order. Their times come from leaders, whose clocks may have been wrong for
/// a while. Lookups therefore ignore marks in the future, and trust only the longest subsequence
/// with increasing times.
struct TimeMarks: Sendable {
    /// The maximum number of marks.
    static let limit = 4_096
    /// Changes within this interval share one mark.
    private static let milliseconds: UInt64 = 1_000
    /// The clock skew between members that is considered normal.
    private static let toleratedMilliseconds: UInt64 = 10_000
    /// Thinning spaces marks at least their age divided by this number apart.
    private static let thinningDivisor: UInt64 = 256

    /// Records that the store had `revision` until `time`, in milliseconds since 1970.
    struct Mark: Equatable, Sendable {
        let time: UInt64
        let revision: Int64
    }

    /// The interval from `start` to `start + length`, in which changes need no new mark.
    struct Covered: Equatable, Sendable {
        var start: UInt64 = 0
        var length: UInt64 = 0

        @inline(__always) func contains(_ time: UInt64) -> Bool { time &- start <= length }
    }

    /// The marks, oldest first.
    private(set) var marks: [Mark] = []

    /// The interval that the last mark covers.
    var covered: Covered {
        guard let last = marks.last else { return Covered() }
        let start = last.time - min(last.time, Self.toleratedMilliseconds)
        return Covered(start: start, length: last.time - start + Self.milliseconds - 1)
    }

    /// Adds the mark for a change, unless the last mark covers its time.
    mutating func add(_ mark: Mark) {
        guard !covered.contains(mark.time) else { return }
        if marks.count >= Self.limit { thin(at: mark.time) }
        marks.append(mark)
    }

    private mutating func thin(at time: UInt64) {
        let first = marks[0]
        var kept: [Mark] = []
        for mark in marks.reversed() {
            if let last = kept.last, mark != first,
                Self.distance(last.time, mark.time) < Self.distance(time, mark.time)
                    / Self.thinningDivisor
            {
                continue
            }
            kept.append(mark)
        }
        marks = kept.prefix(Self.limit - 1).reversed()
    }

    private static func distance(_ one: UInt64, _ other: UInt64) -> UInt64 {
        max(one, other) - min(one, other)
    }

    /// Returns the revisions that the store may have had at a time, or nil if that is no longer
    /// known.
    func revisions(at time: UInt64, newest: Int64, now: UInt64) -> ClosedRange<Int64>? {
        guard !marks.isEmpty else { return newest...newest }
        let marks = Self.longestIncreasingSubsequence(marks.filter { !Self.isFuture($0, now: now) })
        guard !marks.isEmpty else { return nil }
        let index = marks.firstIndex { $0.time > time } ?? marks.count
        guard index > 0 else { return marks[0].revision == 1 ? 1...1 : nil }
        let next = index < marks.count ? marks[index].revision : newest
        return min(marks[index - 1].revision + 1, next)...next
    }

    /// Returns whether a wrong clock makes the store's revision at `time` ambiguous.
    ///
    /// That is the case if `time` falls into a gap whose changes have implausible timestamps, or if
    /// such a change has a timestamp on the other side of `time` and its clock may have been the
    /// right one.
    func isAmbiguous(at time: UInt64, now: UInt64) -> Bool {
        let trusted = Self.longestIncreasingSubsequence(
            marks.filter { !Self.isFuture($0, now: now) })
        let gap = trusted.firstIndex { $0.time > time } ?? trusted.count
        var passed = 0
        for mark in marks {
            if passed < trusted.count, mark == trusted[passed] {
                passed += 1
                continue
            }
            if passed == gap { return true }
            // Ignore clearly wrong marks: those in the future, or earlier than the first trusted
            // mark.
            if Self.isFuture(mark, now: now) { continue }
            if passed < trusted.count, mark.time < trusted[0].time { continue }
            if (passed < gap) != (mark.time <= time) { return true }
            // If this clock was right, the trusted changes after it may be later than `time`.
            if passed < gap, mark.time >= trusted[gap - 1].time { return true }
        }
        return false
    }

    private static func isFuture(_ mark: Mark, now: UInt64) -> Bool {
        mark.time > now && mark.time - now > toleratedMilliseconds
    }

    /// Returns the longest subsequence of marks with increasing times.
    private static func longestIncreasingSubsequence(_ marks: [Mark]) -> [Mark] {
        // `ends[n]` is the last mark of the subsequence of length n + 1 that ends earliest.
        // `previous` links each mark to its predecessor in its subsequence.
        var ends: [Int] = []
        var previous = [Int](repeating: -1, count: marks.count)
        for (index, mark) in marks.enumerated() {
            var start = 0
            var end = ends.count
            while start < end {
                let middle = (start + end) / 2
                if marks[ends[middle]].time < mark.time { start = middle + 1 } else { end = middle }
            }
            if start > 0 { previous[index] = ends[start - 1] }
            if start < ends.count { ends[start] = index } else { ends.append(index) }
        }
        var row: [Mark] = []
        var index = ends.last ?? -1
        while index >= 0 {
            row.append(marks[index])
            index = previous[index]
        }
        return row.reversed()
    }

    func append(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(marks.count))
        for mark in marks {
            bytes.append(littleEndian: mark.time)
            bytes.append(littleEndian: mark.revision)
        }
    }

    init() {}

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let marks = try reader.list(elementBytes: 16) { reader throws(MalformedBytes) in
            Mark(time: try reader.integer(), revision: try reader.integer())
        }
        guard marks.count <= Self.limit,
            zip(marks, marks.dropFirst()).allSatisfy({ $0.revision <= $1.revision })
        else { throw MalformedBytes("the time marks are not in order") }
        self.marks = marks
    }
}
