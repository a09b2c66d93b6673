import FoundationEssentials

/// What a program sees of its configuration. Values are equal if it cannot tell them apart.
package protocol ProgramValues: Equatable, Sendable {
    /// The keys under the prefixes that are never read.
    var ignoredKeys: Set<Data> { get }
    /// The revisions at which canary rollouts staged some of them.
    var stagedRevisions: Set<Int64> { get }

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

    var isFromCache: Bool { revision == 0 }
}
