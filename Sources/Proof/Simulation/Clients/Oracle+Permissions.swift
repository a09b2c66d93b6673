import EtcdWire
import KVCore

/// Checks that requests are allowed and denied according to the caller's permissions.
extension Oracle {
    /// Checks that the caller had permission for a successful request that created no log entry.
    func checkPermissions(_ request: SimulatedRequest) throws(Violation) {
        Check.permissions.decided()
        let first = request.isSerializable ? 0 : request.usersFloor
        guard
            leasePermissions.explains(nil, of: request)
                ?? users.allowed(model.needs(of: request), to: request.principal, since: first)
        else {
            throw Violation(
                "Oracle",
                "\(request.summary) succeeded for \(request.callerName), who lacks permission")
        }
    }

    /// Checks that the caller lacked permission for a denied request that created no log entry.
    func checkDenial(_ request: SimulatedRequest, _ error: EtcdError) throws(Violation) {
        Check.denials.decided()
        // A member serves `HashKV` from its local state, so its permissions may be stale.
        let first = if case .hash = request.operation { 0 } else { request.usersFloor }
        guard
            leasePermissions.explains(error, of: request)
                ?? users.denied(
                    model.needs(of: request), to: request.principal, with: error, since: first)
        else {
            throw Violation(
                "Oracle",
                "\(request.summary) failed with \(error) for \(request.callerName), who has permission"
            )
        }
    }

    /// Whether the caller may have been unauthenticated, so that the write was rejected before its
    /// proposal.
    func isUnauthenticated(_ request: SimulatedRequest, _ error: EtcdError) -> Bool {
        users.denied([.user], to: request.principal, with: error, since: request.usersFloor)
    }

    /// Whether a member may have denied a lease attachment before the proposal, as it does at
    /// cluster versions whose apply omits that check.
    func isDeniedAttachment(_ request: SimulatedRequest, _ error: EtcdError) -> Bool {
        error == .permissionDenied && request.puts.contains { $0.lease != 0 }
            && request.versionFloor < ClusterVersionRecord.versionWithIndirectPermissions
    }

    /// Whether a member may have denied quota to a user without a write permission.
    func isDeniedToReader(_ request: SimulatedRequest, _ error: EtcdError) -> Bool {
        let expected: EtcdError
        if case .grant = request.operation {
            expected = .tooManyLeasesForReader
        } else if case .will(_, .some) = request.operation {
            expected = .permissionDenied
        } else {
            return false
        }
        return error == expected
            && users.denied(
                [.writer], to: request.principal, with: .permissionDenied, since: request.usersFloor
            )
    }
}

extension SimulatedRequest {
    fileprivate var callerName: String {
        guard let principal else { return "nobody" }
        return String(decoding: principal.name, as: UTF8.self)
            + " at auth revision \(principal.authRevision)"
    }
}
