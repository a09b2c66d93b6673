import EtcdWire
import KVCore

/// What callers may see, and what they may be refused.
extension Oracle {
    /// A call that asked for no entry was answered.
    func checkRights(_ call: Call) throws(Violation) {
        guard isJudgeable(call) else { return }
        let first = call.isSerializable ? 0 : call.usersFloor
        guard users.allowed(model.needs(of: call), to: call.principal, since: first) else {
            throw Violation(
                "Oracle", "\(call.summary) was answered to \(call.callerName), who may not see it")
        }
    }

    /// A call that asked for no entry was refused for want of rights.
    func checkDenial(_ call: Call, _ error: EtcdError) throws(Violation) {
        guard isJudgeable(call) else { return }
        // A member answers for its own hash alone, and by what it knows.
        let first = if case .hash = call.request { 0 } else { call.usersFloor }
        guard users.refused(model.needs(of: call), to: call.principal, with: error, since: first)
        else {
            throw Violation(
                "Oracle",
                "\(call.summary) was refused with \(error) to \(call.callerName), who may see it")
        }
    }

    /// Whether a write may have been refused before it entered the log: to those whom nobody knows.
    func isStranger(_ call: Call, _ error: EtcdError) -> Bool {
        users.refused([.user], to: call.principal, with: error, since: call.usersFloor)
    }

    /// Whether a member may have denied a lease to a write before the proposal, as it does while
    /// apply does not check that.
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

    /// Which keys hang on a lease, and what its last will writes, is certain only if nothing has changed since the
    /// call was made.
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
        return String(decoding: principal.name, as: UTF8.self) + " of \(principal.provenAt)"
    }
}
