/// A histogram with fixed buckets.
struct Histogram {
    /// The buckets' upper bounds, in ascending order.
    let bounds: [Double]
    /// The non-cumulative count of each bucket, followed by the count above the last bound.
    private(set) var counts: [UInt64]
    private(set) var sum: Double

    init(bounds: [Double], counts: [UInt64], sum: Double) {
        precondition(
            counts.count == bounds.count + 1, "a histogram needs one count per bound, plus one")
        self.bounds = bounds
        self.counts = counts
        self.sum = sum
    }

    /// Creates an empty histogram in which each bound is twice the previous one.
    init(from first: Double, doubled times: Int) {
        let bounds = (0...times).map { first * Double(1 << $0) }
        self.init(bounds: bounds, counts: Array(repeating: 0, count: bounds.count + 1), sum: 0)
    }

    mutating func add(_ value: Double) {
        counts[bounds.firstIndex { value <= $0 } ?? bounds.count] += 1
        sum += value
    }
}
