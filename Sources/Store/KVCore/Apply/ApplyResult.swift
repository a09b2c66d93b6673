import EtcdWire

/// The result of a put.
public struct PutOutcome: Sendable {
    /// The previous key-value, if the request set `prev_kv` and the key existed.
    public let previous: KeyVersion?
    /// The revision for this operation's nested header in a transaction's response.
    let revision: Int64
}

/// The result of a range read.
public struct RangeOutcome: Sendable {
    /// The key-values, in the requested order.
    public internal(set) var versions: [KeyVersion]
    /// Whether `limit` truncated the result.
    public internal(set) var more: Bool
    /// Keys in the range, regardless of `limit` and the revision filters.
    public let count: Int64
    /// Whether the response omits values.
    public let keysOnly: Bool
    /// The store's revision when the range ran.
    public let revision: Int64
    /// Keys and older versions that were examined.
    let visits: Int
}

/// The result of a deletion.
public struct DeleteRangeOutcome: Sendable {
    /// The number of deleted keys.
    public let deleted: Int64
    /// The deleted key-values, if the request set `prev_kv`.
    public let previous: [KeyVersion]
    /// The revision for this operation's nested header in a transaction's response.
    let revision: Int64
}

/// The result of a transaction.
public struct TxnOutcome: Sendable {
    /// Whether all comparisons were true.
    public let succeeded: Bool
    /// One outcome per operation of the branch taken.
    public let responses: [OperationOutcome]
    /// Whether the response must be produced in steps.
    let isLarge: Bool
}

/// The result of one operation of a transaction.
public enum OperationOutcome: Sendable {
    /// A range.
    case range(RangeOutcome)
    /// A put.
    case put(PutOutcome)
    /// A deletion.
    case deleteRange(DeleteRangeOutcome)
    /// A range, or a deletion with `prev_kv`, whose key-values are read later.
    indirect case deferred(LargeRange)
    /// A nested transaction.
    case txn(TxnOutcome)
}

/// The result of applying one entry. It has everything that the response needs, and holds key
/// versions by reference.
public struct ApplyResult: Sendable {
    /// The effect of an entry, by kind.
    public enum Outcome: Sendable {
        /// A no-op.
        case noop
        /// A put.
        case put(PutOutcome)
        /// A deletion.
        case deleteRange(DeleteRangeOutcome)
        /// A deletion whose previous key-values are read later.
        indirect case largeDeletion(LargeRange)
        /// A transaction.
        case txn(TxnOutcome)
        /// A compaction to `compactedRevision`.
        case compact(compactedRevision: Int64)
        /// A granted lease.
        case leaseGrant(LeaseInfo)
        /// A revoked lease.
        case leaseRevoke(id: Int64)
        /// The remaining TTLs of these leases were recorded; unknown leases were skipped.
        case leaseCheckpoint([LeaseInfo])
        /// These leases expired; leases that no longer existed were skipped.
        case leaseExpiry(ids: [Int64])
        /// The expiry was proposed in another term and had no effect.
        case leaseExpiryVoid
        /// The membership changed.
        case configuration
        /// A member's attributes changed.
        case memberAttributes(id: UInt64)
        /// A member report was recorded, and it raised or cleared these alarms.
        case memberReport([Alarm])
        /// The cluster version or the quota was set.
        case clusterVersion
        /// This member must replace its state with a snapshot.
        case resync(member: UInt64)
        /// These alarms were raised or cleared.
        case alarms([Alarm])
        /// The last will of this lease was set or removed.
        case will(lease: Int64)
        /// Expired changes were removed from the change history.
        case historyExpired
        /// This many retained values of a key were removed.
        case purged(count: Int)
        /// A user or role request succeeded, possibly without changing anything.
        case auth
        /// A check failed and nothing changed.
        case failure(EtcdError)
    }

    /// The entry's effect, or the error that rejected it.
    public let outcome: Outcome
    /// The store's revision after the entry, for the response's header.
    public let revision: Int64
}
