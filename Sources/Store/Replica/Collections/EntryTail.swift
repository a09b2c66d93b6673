import MartletBounds
import MartletRaftCore

/// The payloads of the newest entries, in memory.
///
/// Unapplied entries are always kept. Applied entries are kept up to a size limit, for followers
/// that lag slightly.
struct EntryTail: ~Copyable {
    private var entries: [[UInt8]] = []
    private var head = 0
    private(set) var firstIndex: LogIndex
    private(set) var byteCount = 0

    /// The total size above which applied entries are evicted.
    private let maxAppliedBytes: Int

    init(firstIndex: LogIndex, maxAppliedBytes: Int) {
        self.firstIndex = firstIndex
        self.maxAppliedBytes = maxAppliedBytes
    }

    var lastIndex: LogIndex { firstIndex + LogIndex(entries.count - head) - 1 }

    subscript(index: LogIndex) -> [UInt8]? {
        guard index >= firstIndex, index <= lastIndex else { return nil }
        return entries[head + Int(index - firstIndex)]
    }

    mutating func append(_ bytes: [UInt8], at index: LogIndex) {
        precondition(index == lastIndex + 1, "entries must be appended to the tail without gaps")
        entries.append(bytes)
        byteCount += bytes.count
    }

    mutating func truncate(to index: LogIndex) {
        while lastIndex > index, entries.count > head {
            byteCount -= entries.removeLast().count
        }
        if lastIndex > index { reset(firstIndex: index + 1) }
    }

    mutating func reset(firstIndex index: LogIndex) {
        self = EntryTail(firstIndex: index, maxAppliedBytes: maxAppliedBytes)
    }

    /// Evicts applied entries until the tail is within its size limit.
    mutating func trim(applied: LogIndex) {
        while byteCount > maxAppliedBytes, firstIndex <= applied, head < entries.count {
            Bound.tailBytes.reached()
            byteCount -= entries[head].count
            entries[head] = []
            head += 1
            firstIndex += 1
        }
        if head > 1_024, head > entries.count / 2 {
            Bound.tailShortened.reached()
            entries.removeFirst(head)
            head = 0
        }
    }
}
