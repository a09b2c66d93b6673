import FoundationEssentials

/// What a program sees of its configuration. Values are equal if it cannot tell them apart.
package protocol ProgramValues: Equatable, Sendable {
    /// The keys under the prefixes that are never read.
    var ignoredKeys: Set<Data> { get }

    func changedPrefixes(since other: Self) -> [Application.Prefix]
}

/// Values for a program, and where they stand in the store's history.
package struct ProgramVersion<Values: ProgramValues>: Sendable {
    package let values: Values
    /// The last revision that is known to have them; 0 for the cache file.
    package let revision: Int64
    /// The revision at which they last changed.
    var changedAt: Int64

    package init(values: Values, revision: Int64, changedAt: Int64) {
        self.values = values
        self.revision = revision
        self.changedAt = changedAt
    }
}

/// The newest valid values, and what speaks against them.
struct ProgramTarget<Values: ProgramValues> {
    /// Why values are not tried again, and what ends that apart from newer values.
    struct Rejection {
        enum End {
            /// `kvctl rollout retry`.
            case retry
            /// An obstacle to their delivery may be gone by the next write.
            case nextRead
            /// The program was unhealthy, so the values may be good.
            case recovery
        }

        let reason: String
        let end: End
    }

    private(set) var version: ProgramVersion<Values>
    /// The last revision that is known to have had other values.
    private(set) var differedAt: Int64 = 0
    /// Why the store's newer values cannot be used.
    var invalidity: (reason: String, revision: Int64)?
    var rejection: Rejection?
    /// Whether they have passed `--check`.
    var isValidated: Bool = false

    /// - Parameter first: the version that the program starts with.
    init(_ newest: ProgramVersion<Values>, after first: ProgramVersion<Values>) {
        version = newest
        guard newest.values != first.values else { return }
        version.changedAt = max(newest.changedAt, min(first.revision + 1, newest.revision))
    }

    var values: Values { version.values }
    var objection: String? { invalidity?.reason ?? rejection?.reason }
    var seenRevision: Int64 { invalidity?.revision ?? version.revision }

    /// When the values may have changed. Each instance dates a deletion by its own next read.
    var changeWindow: ClosedRange<Int64> {
        let latest: Int64 = version.changedAt
        return (differedAt > 0 ? min(differedAt + 1, latest) : latest)...latest
    }

    mutating func update(_ new: ProgramVersion<Values>) {
        let old: ProgramVersion<Values> = version
        let isSameHistory: Bool = old.revision > 0 && old.revision <= new.revision
        version = new
        invalidity = nil
        if new.values != old.values {
            // No key shows the revision of a deletion, or of a step of a rollout.
            if isSameHistory, new.changedAt <= old.revision { version.changedAt = new.revision }
            differedAt = old.revision
            rejection = nil
            isValidated = false
        } else if isSameHistory {
            version.changedAt = old.changedAt
        }
        if !isSameHistory { differedAt = 0 }
        endRejection(at: .nextRead)
    }

    mutating func endRejection(at end: Rejection.End) {
        if rejection?.end == end { rejection = nil }
    }
}
