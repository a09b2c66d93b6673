import EtcdWire

/// Keeps users without any write permission from filling the space quota. Only leases and last
/// wills take space without writing a key.
///
/// A member checks this before it proposes. Apply does not, so it needs no cluster version.
extension Store {
    /// Read-only users get leases until all leases together take the quota divided by this number.
    private static let readOnlyLeaseShare: UInt64 = 100

    /// Rejects a read-only user's lease grant once leases take their share of the quota. Such users
    /// do need some leases: etcd's client opens a session to observe an election.
    public func checkLeaseGrant(by principal: Principal?) throws(EtcdError) {
        let limit: UInt64 =
            versionRecord.quotaBytes / Self.readOnlyLeaseShare / StoreLimits.leaseBytes
        guard leases.count >= limit, try self.permissions(of: principal)?.isReadOnly == true else {
            return
        }
        throw .tooManyLeasesForReader
    }

    /// Rejects a read-only user's last will, which could change nothing. A malformed request is
    /// rejected elsewhere.
    public func checkWill(_ body: ArraySlice<UInt8>, by principal: Principal?) throws(EtcdError) {
        guard try self.permissions(of: principal)?.isReadOnly == true,
            (try? LeaseTransaction(decoding: body))?.transaction != nil
        else { return }
        throw .permissionDenied
    }
}

extension EtcdError {
    /// A user without any write permission requested a lease while leases take 1 % of the quota.
    public static let tooManyLeasesForReader = EtcdError(
        code: .resourceExhausted,
        message: """
            martlet: leases take 1 % of the space quota, so a user without a write permission \
            gets no more; revoke unused leases, or grant the user a write permission
            """)
}
