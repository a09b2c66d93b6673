import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// A request that the sessions never send, from a caller who lacks its permission.
struct ForbiddenRequest {
    /// The sessions send all other kinds that need a permission, as every kind of user.
    static let kinds: [ClientRequest.Kind] = [
        .changeMembership, .member(.add), .member(.remove), .member(.update), .member(.promote),
        .moveLeader, .alarm, .auth(.user), .auth(.users), .auth(.role), .auth(.roles),
        .auth(.permission),
    ]
    private static let unknownMember: MemberID = 999

    let kind: ClientRequest.Kind
    let caller: Principal?
    /// The newest committed auth state when it was sent.
    let usersFloor: Int
    /// Whether the member had applied that state.
    let isMemberCurrent: Bool

    /// It changes nothing, because the caller may get the permission meanwhile.
    var body: [UInt8] {
        var body: [UInt8] = []
        switch kind {
        case .alarm:
            return AlarmRequest(action: .deactivate, member: Self.unknownMember, kind: .corrupt)
                .encode()
        case .member(.remove), .member(.update), .member(.promote), .moveLeader:
            WireWriter.appendUInt64(1, Self.unknownMember, to: &body)
        case .auth(.user), .auth(.role): WireWriter.appendString(1, "nobody", to: &body)
        default: break
        }
        return body
    }

    /// Whether the result shows that the request has passed its permission check.
    func wasExecuted(_ result: Result<[UInt8], RequestFailure>) -> Bool {
        guard case .failure(let failure) = result else { return true }
        let error: EtcdError = failure.error
        let lookups: [EtcdError] = [.userNotFound, .roleNotFound, .badLeaderTransferee]
        if error.code == .notFound || lookups.contains(error) { return true }
        // A member that knows no users yet may reject the body first.
        return isMemberCurrent && error.code == .invalidArgument && !error.isAuthError
    }
}

extension SimulationRun {
    /// A user that no session has, so that its role `root` hides no other denial.
    static let administrator = Principal(name: Array("admin".utf8), authRevision: .max)

    /// Returns a batch in which `administrator` loses its role between the admission of its request
    /// and the entry. Only such a race reaches a check in apply that admission also makes. The
    /// first batch creates the user.
    func racingWithRevocation(_ request: ClientRequest) -> [ClientRequest] {
        let name: [UInt8] = Self.administrator.name
        let exists: Bool = clients.oracle.model.users.users[name] != nil
        let first: AuthChange =
            exists ? .revokeRole(AuthState.root, user: name) : .addUser(name, passwordHash: [1])
        return [authRequest(first), request, authRequest(.grantRole(AuthState.root, user: name))]
    }

    private func authRequest(_ change: AuthChange) -> ClientRequest {
        let id: RequestID = clients.nextOperatorRequest()
        return ClientRequest(
            id: id, kind: .auth(.change), body: SimulatedRequest.body(of: change, id: id),
            principal: Clients.root)
    }

    func sendForbiddenRequest() {
        guard let member = faults.random.pick(runningMembers), member.isTrustworthy,
            let process = member.process, let session = faults.random.pick(clients.sessions),
            let kind = faults.random.pick(ForbiddenRequest.kinds),
            clients.oracle.model.users.denial(of: [.root], by: session.principal) != nil
        else { return }
        let isCurrent: Bool = process.replica.appliedIndex >= clients.lastAuthIndex
        // Both answer from their own state, and can change nothing: a deposed leader, and a new
        // member that has no alarms to disarm.
        let usesOwnState: Bool = process.replica.isLeader || kind == .alarm
        guard isCurrent || !usesOwnState else { return }
        let forbidden = ForbiddenRequest(
            kind: kind, caller: session.principal, usersFloor: clients.oracle.users.newest,
            isMemberCurrent: isCurrent)
        let request = ClientRequest(
            id: clients.nextOperatorRequest(), kind: kind, body: forbidden.body,
            principal: forbidden.caller)
        clients.forbiddenRequests[request.id] = forbidden
        log("a client without permission sends \(kind) to n\(member.id) (request \(request.id))")
        deliver(.requests([request]), to: member)
    }

    func checkForbiddenRequest(_ id: RequestID, _ result: Result<[UInt8], RequestFailure>)
        throws(Violation)
    {
        guard let request = clients.forbiddenRequests.removeValue(forKey: id),
            !clients.oracle.users.allowed([.root], to: request.caller, since: request.usersFloor)
        else { return }
        Check.forbiddenRequests.decided()
        guard request.wasExecuted(result) else { return }
        throw Violation(
            "ForbiddenRequests", "\(request.kind) was executed without permission: \(result)")
    }
}
