/// Tracks the keys that the agent writes beside its instances. The store may reject them without
/// affecting registration.
struct AuxiliaryKeys {
    struct Write: Equatable {
        let key: String
        /// Nil deletes the key.
        let value: [UInt8]?
        let isLeased: Bool
        /// What does not work while the store rejects the key.
        let purpose: String
    }

    /// The last write of each key that the store has accepted or rejected.
    private var attempted: [String: Write] = [:]
    /// The keys that the store rejects, and whether their writes are retried.
    private var rejected: [String: Bool] = [:]

    func hasWritten(_ key: String) -> Bool { attempted[key] != nil }

    /// The first of the wanted writes that is still needed. Other keys are forgotten.
    mutating func next(of wanted: [Write]) -> Write? {
        let keys: Set<String> = Set(wanted.map(\.key))
        attempted = attempted.filter { keys.contains($0.key) }
        rejected = rejected.filter { keys.contains($0.key) }
        return wanted.first { attempted[$0.key] != $0 }
    }

    mutating func succeeded(_ write: Write) {
        (attempted[write.key], rejected[write.key]) = (write, nil)
    }

    /// Returns whether it is the first rejection in a row.
    mutating func reject(_ write: Write, mayRetry: Bool) -> Bool {
        attempted[write.key] = write
        return rejected.updateValue(mayRetry, forKey: write.key) == nil
    }

    /// Returns whether there is a write to retry.
    mutating func retryRejected() -> Bool {
        for (key, mayRetry) in rejected where mayRetry { attempted[key] = nil }
        return rejected.values.contains(true)
    }

    /// Records that another client deleted a key.
    mutating func lost(_ key: String) { attempted[key] = nil }
}
