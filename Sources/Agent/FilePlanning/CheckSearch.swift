/// Chooses which changes to check next, after the checks have rejected several together.
///
/// It halves the rejected changes until each has been checked alone, so one bad change among fifty
/// costs about a dozen checks. It then tries pairs, such as a certificate and its key.
struct CheckSearch: Sendable {
    /// Only the latest rejected changes are tried in pairs, whose number grows quadratically.
    private static let maxPairedChanges: Int = 12

    /// The changes that are being checked.
    private(set) var current: Set<Int>
    /// The last goes next.
    private var untried: [Set<Int>] = []
    private var isPairing: Bool = false
    private let changeCount: Int

    init(_ changes: Set<Int>) {
        current = changes
        changeCount = changes.count
    }

    /// Moves on to the next set of changes, and returns whether there is one.
    ///
    /// - Parameter rejected: the changes with a file that has not passed yet.
    mutating func advance(rejected: Set<Int>) -> Bool {
        if current.count > 1, !isPairing {
            let suspects: [Int] = current.intersection(rejected).sorted()
            let middle: Int = suspects.count / 2
            untried += [Set(suspects[middle...]), Set(suspects[..<middle])].filter { !$0.isEmpty }
        }
        if untried.isEmpty, !isPairing, changeCount > 2 {
            isPairing = true
            let latest: ArraySlice<Int> = rejected.sorted().suffix(Self.maxPairedChanges)
            untried = latest.flatMap { later in latest.filter { $0 < later }.map { [$0, later] } }
        }
        while let next = untried.popLast() {
            current = next.intersection(rejected)
            if isPairing ? current == next : !current.isEmpty { return true }
        }
        return false
    }
}
