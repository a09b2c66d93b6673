import EtcdWire
import KVCore

/// Checks that requests are allowed and denied according to the caller's permissions.
extension Oracle {
    /// Checks that the caller had permission for a successful request that created no log entry.
    func checkRights(_ call: Call) throws(Violation) {
        guard isJudgeable(call) else { return }
        let first = call.isSerializable ? 0 : call.usersFloor
        guard users.allowed(model.needs(of: call), to: call.principal, since: first) else {
            throw Violation(
                "Oracle", "\(call.summary) succeeded for \(call.callerName), who lacks permission")
        }
    }

    /// Checks that the caller lacked permission for a denied request that created no log entry.
    func checkDenial(_ call: Call, _ error: EtcdError) throws(Violation) {
        guard isJudgeable(call) else { return }
        // A member serves `HashKV` from its local state, so its permissions may be stale.
        let first = if case .hash = call.request { 0 } else { call.usersFloor }
        guard users.refused(model.needs(of: call), to: call.principal, with: error, since: first)
        else {
            throw Violation(
                "Oracle",
                "\(call.summary) failed with \(error) for \(call.callerName), who has permission")
        }
    }

    /// Whether the caller may have been unauthenticated, so that the write was rejected before its
    /// proposal.
    func isStranger(_ call: Call, _ error: EtcdError) -> Bool {
        users.refused([.user], to: call.principal, with: error, since: call.usersFloor)
    }

    /// Whether a member may have denied a lease attachment before the proposal, as it does at
    /// cluster versions whose apply omits that check.
    func isDeniedAttachment(_ call: Call, _ error: EtcdError) -> Bool {
        error == .permissionDenied && call.puts.contains { $0.lease != 0 }
            && call.versionFloor < ClusterRules.versionWithIndirectPermissions
    }

    /// Whether a member may have denied quota to a user without a write permission.
    func isDeniedToReader(_ call: Call, _ error: EtcdError) -> Bool {
        let expected: EtcdError
        if case .grant = call.request {
            expected = .tooManyLeasesForReader
        } else if case .will(_, .some) = call.request {
            expected = .permissionDenied
        } else {
            return false
        }
        return error == expected
            && users.refused(
                [.writer], to: call.principal, with: .permissionDenied, since: call.usersFloor)
    }

    /// Whether the required permissions are certain. They depend on a lease's keys and last will,
    /// so those must not have changed since the request was sent.
    private func isJudgeable(_ call: Call) -> Bool {
        switch call.request {
        case .keepAlive, .timeToLive, .leases:
            users.newest == call.usersFloor && model.revision == call.floor
                && model.wills.changeCount == call.willsFloor
        case .put, .deleteRange, .txn, .range, .compact, .grant, .revoke, .members, .hash, .users,
            .provisional, .will:
            true
        }
    }
}

extension Call {
    fileprivate var callerName: String {
        guard let principal else { return "nobody" }
        return String(decoding: principal.name, as: UTF8.self)
            + " at auth revision \(principal.provenAt)"
    }
}
