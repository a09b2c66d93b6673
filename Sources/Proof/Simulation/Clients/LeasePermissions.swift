import EtcdWire

/// The verdicts that the lease requests in flight may get. Their permissions depend on a lease's
/// keys and last will, and a member may use any state that was committed while they were in flight.
struct LeasePermissions {
    private var pending: [(request: SimulatedRequest, denials: [EtcdError?])] = []

    mutating func invoked(_ request: SimulatedRequest, _ model: Model) {
        switch request.operation {
        case .keepAlive, .timeToLive, .leases:
            pending.append((request, [Self.denial(of: request, model)]))
        case .put, .deleteRange, .txn, .range, .compact, .grant, .revoke, .members, .hash, .users,
            .confirmedCommit, .will:
            break
        }
    }

    /// Adds the verdicts of the state after a committed entry.
    mutating func observe(_ model: Model) {
        for place in pending.indices {
            let denial: EtcdError? = Self.denial(of: pending[place].request, model)
            if !pending[place].denials.contains(denial) { pending[place].denials.append(denial) }
        }
    }

    mutating func forget(_ request: SimulatedRequest) {
        pending.removeAll { $0.request.id == request.id }
    }

    /// Whether a lease request may get this denial, or succeed if that is nil. Returns nil for
    /// other requests.
    func explains(_ denial: EtcdError?, of request: SimulatedRequest) -> Bool? {
        guard let denials = pending.first(where: { $0.request.id == request.id })?.denials else {
            return nil
        }
        Exemption.permissionsOfChangedLease.applies(if: denials.count > 1)
        return denials.contains(denial)
    }

    private static func denial(of request: SimulatedRequest, _ model: Model) -> EtcdError? {
        // Finding a lease's keys is slow.
        guard model.users.denial(of: [.root], by: request.principal) != nil else { return nil }
        return model.users.denial(of: model.needs(of: request), by: request.principal)
    }
}
