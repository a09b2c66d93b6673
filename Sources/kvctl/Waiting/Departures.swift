/// The readers that have left during a wait, before they were up to date.
///
/// A status also vanishes if only its lease has expired, as after a pause of the store. Such a reader
/// therefore gets some time to return.
struct Departures {
    private static let returnLimit: Duration = .seconds(15)

    private var pending: Set<String> = []
    private var deadlines: [String: ContinuousClock.Instant] = [:]

    /// The readers that may still run older values, although they are not on record.
    var names: [String] { deadlines.keys.sorted() }

    var isAwaitingReturn: Bool { deadlines.values.contains { .now < $0 } }

    /// - Parameter pending: those of the present readers that are not up to date.
    mutating func observe(present: Set<String>, pending: Set<String>) {
        for name in exchange(&self.pending, with: pending) {
            deadlines[name] = .now + Self.returnLimit
        }
        deadlines = deadlines.filter { !present.contains($0.key) }
    }
}
