/// The part of one response that may still be built on the event loop. The rest is deferred to a
/// `LargeResponse`. The budget never affects the changes that an entry makes.
struct ResponseBudget {
    private(set) var remaining: RangeBounds
    /// Whether a part of the response did not fit.
    private(set) var isExceeded = false

    init(_ bounds: RangeBounds) { remaining = bounds }

    /// Accounts for a key-value in the response; false if the budget was already spent.
    @discardableResult
    mutating func take(_ version: VersionStorage, keysOnly: Bool = false) -> Bool {
        if remaining.bytes <= 0 { isExceeded = true }
        remaining.bytes -= version.keyLength + (keysOnly ? 0 : version.valueLength)
        return !isExceeded
    }

    mutating func take(_ range: RangeOutcome) {
        remaining.visits -= range.visits
        for version in range.versions { take(version.storage, keysOnly: range.keysOnly) }
    }

    /// Records that a range did not fit, so that later ones are deferred without an attempt.
    mutating func exhaust() {
        remaining = .nothing
        isExceeded = true
    }
}
