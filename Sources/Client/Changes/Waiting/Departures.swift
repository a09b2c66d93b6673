/// The readers that have left during a wait, before they were up to date.
///
/// A status also vanishes if only its lease has expired, as after a pause of the store, or while its
/// process restarts. Such a reader therefore gets some time to return. If several processes share a
/// name, that name has left while it has fewer of them than at first.
struct Departures {
    private static let returnLimit: Duration = .seconds(15)

    private var firstCounts: [String: Int] = [:]
    private var pending: Set<String> = []
    private var deadlines: [String: ContinuousClock.Instant] = [:]
    /// As of the last observation.
    private(set) var isAwaitingReturn: Bool = false

    /// The readers that may still run older values, although they are not on record.
    var names: [String] { deadlines.keys.sorted() }

    /// The number of processes with each name. A process has one status for each label.
    static func processCounts(_ statuses: [(name: String, label: String)]) -> [String: Int] {
        Dictionary(grouping: statuses, by: \.name).mapValues { own in
            Dictionary(grouping: own, by: \.label).values.map(\.count).max() ?? 0
        }
    }

    /// - Parameters:
    ///   - present: the `processCounts` of the readers.
    ///   - pending: those of them that are not up to date.
    mutating func observe(
        present: [String: Int], pending: Set<String>, now: ContinuousClock.Instant
    ) {
        firstCounts.merge(present) { first, _ in first }
        for name in exchange(&self.pending, with: pending) {
            deadlines[name] = now + Self.returnLimit
        }
        deadlines = deadlines.filter {
            present[$0.key, default: 0] < firstCounts[$0.key, default: 1]
        }
        isAwaitingReturn = deadlines.values.contains { now < $0 }
    }
}
