import MartletDurableLog
import NIOCore

/// Records the sync latency of the log's recent batches in a fixed-size ring. Each batch costs two
/// clock reads and one store.
struct SyncTimes {
    /// The number of batches in the ring.
    private static let capacity = 128
    /// Older samples are ignored, because they do not reflect the disk's current state.
    private static let span = TimeAmount.seconds(30)

    private var ring: [(end: NIODeadline, took: TimeAmount)] = []
    private var next = 0
    /// The start time of the batch in progress.
    private var beginning: NIODeadline?

    /// All latencies since the member started, in seconds.
    private(set) var histogram = Histogram(from: 0.001, doubled: 13)

    init() { ring.reserveCapacity(Self.capacity) }

    /// Records the start of an operation. Only operations that end with a sync are measured.
    mutating func begin(_ operation: DiskOperation, at now: NIODeadline = .now()) {
        if case .sync? = operation.steps.last { beginning = now } else { beginning = nil }
    }

    /// Records the end of the operation in progress.
    mutating func end(at now: NIODeadline = .now()) {
        guard let beginning else { return }
        self.beginning = nil
        let sample = (now, now - beginning)
        histogram.add(Double(sample.1.nanoseconds) / 1e9)
        if ring.count < Self.capacity { ring.append(sample) } else { ring[next] = sample }
        next = (next + 1) % Self.capacity
    }

    /// Returns the 90th percentile of the recent latencies, or nil if there were no recent writes.
    /// A batch in progress that has already taken longer is reported instead, because a hung disk
    /// completes none.
    func microseconds(now: NIODeadline = .now()) -> UInt64? {
        var recent = ring.filter { $0.end + Self.span >= now }.map(\.took)
        recent.sort()
        var took = recent.isEmpty ? nil : recent[(recent.count * 9 - 1) / 10]
        let usual: TimeAmount = took ?? .milliseconds(100)
        if let beginning, now - beginning > usual { took = now - beginning }
        return took.map { UInt64(max($0.nanoseconds, 0)) / 1_000 }
    }
}
