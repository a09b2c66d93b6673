import EtcdWire
import KVCore

/// The limits and permissions that a request passes before it costs any work. Requests that the
/// server composes for a client, such as the transactions of a lock, pass them too.
extension NodeState {
    /// The failure for a message over `maxRequestBytes`.
    @inline(__always)
    func sizeFailure(of message: borrowing [UInt8]) -> RequestFailure? {
        guard message.count > settings.maxRequestBytes else { return nil }
        return RequestFailure(
            .requestTooLarge,
            detail: """
                the request has \(message.count) bytes, --max-request-bytes allows \
                \(settings.maxRequestBytes)
                """)
    }

    /// Whether a cluster without users can spare a membership request its read round, so that it
    /// fails quickly without a quorum. Only a leader that has applied its own term knows that there
    /// are none, and a follower that cannot forward refuses the request anyway.
    var mayAuthorizeWithoutRound: Bool {
        guard store.auth.isPristine else { return false }
        if core.isLeader { return store.appliedTerm == core.term }
        return core.leader == nil || !canForward || isBehind
    }

    /// Checks the caller against this member's state, which may be stale.
    func authorize(_ request: ClientRequest) throws(EtcdError) {
        guard store.isAuthEnabled else { return }
        switch request.kind.admission {
        case .everybody: return
        case .users: try store.checkUser(request.principal)
        case .root: try store.checkRoot(request.principal)
        }
        if case .leaseGrant = request.kind {
            try store.checkLeaseGrant(by: request.principal)
        } else if case .extensionRequest(.will) = request.kind {
            try store.checkWill(request.body[...], by: request.principal)
        }
        guard let kind = request.kind.keyChangingEntry else { return }
        try store.checkStatusWrites(kind, request.body[...], by: request.principal)
        if !store.appliesIndirectPermissions {
            try store.checkIndirect(kind, request.body[...], by: request.principal)
        }
    }
}
