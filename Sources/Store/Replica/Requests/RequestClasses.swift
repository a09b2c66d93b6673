import KVCore

extension ClientRequest.Kind {
    /// The callers that may send a kind of request.
    enum Admission {
        case everybody
        case users
        case root
    }

    var admission: Admission {
        switch self {
        case .barrier, .probe, .auth(.password), .auth(.status): .everybody
        case .extensionRequest(.purge): .root
        case .range, .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke,
            .leaseKeepAlive, .leaseTimeToLive, .leaseLeases, .memberList, .alarm, .auth,
            .extensionRequest:
            .users
        case .hashKV, .changeMembership, .member, .moveLeader: .root
        }
    }

    /// The entry that a request becomes if it can change keys.
    var keyChangingEntry: EntryKind? {
        switch self {
        case .put: .put
        case .deleteRange: .deleteRange
        case .txn: .txn
        case .leaseRevoke: .leaseRevoke
        case .extensionRequest(let call): call.entry
        case .range, .compact, .leaseGrant, .leaseKeepAlive, .leaseTimeToLive, .leaseLeases,
            .memberList, .hashKV, .changeMembership, .member, .moveLeader, .alarm, .auth, .barrier,
            .probe:
            nil
        }
    }

    /// Whether the request must be authorized after a read round. Apply does not check its
    /// permission, so a lagging member could otherwise accept a revoked one.
    var needsReadRound: Bool {
        switch self {
        case .changeMembership, .member, .moveLeader: true
        case .range, .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke,
            .leaseKeepAlive, .leaseTimeToLive, .leaseLeases, .memberList, .hashKV, .alarm, .auth,
            .extensionRequest, .barrier, .probe:
            false
        }
    }

    /// Whether the request depends on this member's data, and so fails during a corruption alarm.
    /// Requests needed for a repair must not fail.
    var dependsOnData: Bool {
        switch self {
        case .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke, .range,
            .leaseKeepAlive, .leaseTimeToLive, .leaseLeases, .barrier, .probe, .extensionRequest:
            true
        case .memberList, .hashKV, .changeMembership, .member, .moveLeader, .alarm, .auth: false
        }
    }
}
