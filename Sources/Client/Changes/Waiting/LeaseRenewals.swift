import KVClient
import KVRollouts

/// Finds out whether readers are alive. A status outlives a crash until its lease expires, so
/// only a renewal shows that.
enum LeaseRenewals {
    private static let pollInterval: Duration = .milliseconds(500)
    /// Remaining times are whole seconds, and each response takes a while.
    private static let imprecision: Duration = .seconds(2)
    /// Of a larger fleet, a sample must do.
    private static let maxLeases: Int = 100

    /// Waits until each lease is renewed or has ended. Returns those that have expired, as opposed
    /// to those that a shutdown has revoked.
    static func expired(among leases: Set<Int64>, _ store: any KeyStore) async throws -> Set<Int64>
    {
        var open: Set<Int64> = Set(leases.subtracting([0]).prefix(maxLeases))
        // By Raft term and lease, because a new leader extends all leases.
        var firstExpiries: [UInt64: [Int64: ContinuousClock.Instant]] = [:]
        var expired: Set<Int64> = []
        while true {
            for lease in open {
                let response = try await store.leaseTimeToLive(lease, keys: false)
                let ttl: Int64 = response.ttl
                let term: UInt64 = response.header.raftTerm
                let expiry: ContinuousClock.Instant = .now + .seconds(ttl)
                let first: ContinuousClock.Instant = firstExpiries[term]?[lease] ?? expiry
                firstExpiries[term, default: [:]][lease] = first
                let hasEnded: Bool = ttl < 0
                let isForeign: Bool = ttl > StatusPublisher.maxTTLSeconds
                if hasEnded, .now > first - imprecision { expired.insert(lease) }
                if hasEnded || isForeign || expiry > first + imprecision { open.remove(lease) }
            }
            if open.isEmpty { return expired }
            try await Task.sleep(for: pollInterval)
        }
    }
}
