/// The newest valid values, and this instance's failures since they arrived.
struct ProgramTarget<Values: ProgramValues> {
    /// When failed values may be tried again, if no newer ones arrive.
    enum FailureEnd {
        /// `kvctl rollout retry`.
        case retry
        /// They could not be delivered, and the cause may be gone by the next write.
        case nextRead
        /// They may be good. The program first proves other values, or fails with those too.
        case nextResult
    }

    private(set) var version: ProgramVersion<Values>
    /// The last revision that is known to have had other values.
    private(set) var differedAt: Int64 = 0
    /// Whether they were already the newest when kvctl started.
    private(set) var precedesStart: Bool = true
    /// Why the store's newer values cannot be used.
    var readFailure: (reason: String, revision: Int64)?
    /// The values that have passed `--check`.
    var validated: Values?
    private var failures: [(values: Values, reason: String, end: FailureEnd)] = []

    /// - Parameter first: the version that the program starts with.
    init(_ newest: ProgramVersion<Values>, after first: ProgramVersion<Values>) {
        version = newest
        // A deleted key has no revision, so assume that the change came after the first version.
        // That does not hold for staged values, which can be older.
        guard newest.values != first.values, newest.values.stagedRevisions.isEmpty else { return }
        version.changedAt = max(newest.changedAt, min(first.revision + 1, newest.revision))
    }

    var values: Values { version.values }
    var seenRevision: Int64 { readFailure?.revision ?? version.revision }
    var isUsable: Bool { readFailure == nil && !hasFailed(values) }

    /// The failure that has shown the newest values to be bad.
    var verdict: String? { failures.first { $0.end != .nextResult && $0.values == values }?.reason }

    /// When the values may have changed. Each instance dates a deletion by its own next read.
    var changeWindow: ClosedRange<Int64> {
        let latest: Int64 = version.changedAt
        return (differedAt > 0 ? min(differedAt + 1, latest) : latest)...latest
    }

    mutating func update(_ new: ProgramVersion<Values>) {
        let old: ProgramVersion<Values> = version
        let isSameHistory: Bool = old.revision > 0 && old.revision <= new.revision
        version = new
        readFailure = nil
        if new.values != old.values {
            // No key shows the revision of a deletion, or of a step of a rollout.
            if isSameHistory, new.changedAt <= old.revision { version.changedAt = new.revision }
            differedAt = old.revision
            precedesStart = false
            validated = nil
            forgetFailures()
        } else if isSameHistory {
            version.changedAt = old.changedAt
        }
        if !isSameHistory { differedAt = 0 }
        forgetFailures(until: .nextRead)
    }

    func hasFailed(_ values: Values) -> Bool { failures.contains { $0.values == values } }

    mutating func recordFailure(_ reason: String, of values: Values, until end: FailureEnd) {
        failures.removeAll { $0.values == values }
        failures.append((values, reason, end))
    }

    mutating func forgetFailures() { failures = [] }

    mutating func forgetFailures(until end: FailureEnd) { failures.removeAll { $0.end == end } }
}
