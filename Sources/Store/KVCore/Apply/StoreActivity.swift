/// What a store has applied, for metrics. It is not replicated, so it starts at zero with each
/// snapshot that a member loads.
public struct StoreActivity: Sendable {
    /// The keys that were written, also in transactions.
    public internal(set) var puts: UInt64 = 0
    /// The keys that were deleted, also with their leases.
    public internal(set) var deletions: UInt64 = 0
    /// The leases that were granted.
    public internal(set) var grantedLeases: UInt64 = 0
    /// The leases that ended, including expired ones.
    public internal(set) var revokedLeases: UInt64 = 0
    /// The leases that ended because nobody renewed them.
    public internal(set) var expiredLeases: UInt64 = 0
}
