import EtcdWire
import KVCore

/// The kinds of requests about users and roles.
public enum AuthRequestKind: Equatable, Sendable {
    /// Changes users or roles. The body is an `AuthEntry`.
    case change
    /// Auth.AuthStatus.
    case status
    /// Auth.UserGet.
    case user
    /// Auth.UserList.
    case users
    /// Auth.RoleGet.
    case role
    /// Auth.RoleList.
    case roles
    /// Returns a user's `PasswordRecord`, so that the shell can verify a login. The body is the
    /// user's name. Clients cannot send this request.
    case password
    /// Checks that the caller may change users and roles. The response is empty.
    case permission
}

extension NodeState {
    mutating func serve(
        _ call: AuthRequestKind, _ body: [UInt8], for request: RequestID, by principal: Principal?
    ) {
        do throws(EtcdError) {
            respond(request, try response(to: call, body, by: principal))
        } catch {
            fail(request, error, detail: "")
        }
    }

    private func response(
        to call: AuthRequestKind, _ body: [UInt8], by principal: Principal?
    ) throws(EtcdError) -> [UInt8] {
        var message = header()
        switch call {
        case .change: preconditionFailure("an auth change must be proposed, not served")
        case .permission:
            try store.checkRoot(principal)
            return []
        case .password: return PasswordRecord(of: body, in: store.auth).encode()
        case .status:
            WireWriter.appendBool(2, store.isAuthEnabled, to: &message)
            WireWriter.appendUInt64(3, store.auth.revision, to: &message)
        case .user:
            let name = try AuthRequestFields(body).first
            try store.checkQuery(aboutUser: name, by: principal)
            guard let user = store.auth.user(name) else { throw .userNotFound }
            for role in user.roles { WireWriter.appendBytes(2, role[...], to: &message) }
        case .users:
            try store.checkRoot(principal)
            for name in store.auth.userNames { WireWriter.appendBytes(2, name[...], to: &message) }
        case .role:
            let name = try AuthRequestFields(body).first
            try store.checkQuery(aboutRole: name, by: principal)
            guard let permissions = store.auth.permissions(ofRole: name) else {
                throw .roleNotFound
            }
            for permission in permissions { permission.appendField(2, to: &message) }
        case .roles:
            try store.checkRoot(principal)
            for name in store.auth.roleNames { WireWriter.appendBytes(2, name[...], to: &message) }
        }
        return message
    }

    /// Returns the error that denies a caller according to this member's state, or nil if the
    /// caller is allowed.
    func authorizationError(of principal: Principal?, needsRoot: Bool) -> EtcdError? {
        do throws(EtcdError) {
            try needsRoot ? store.checkRoot(principal) : store.checkUser(principal)
            return nil
        } catch {
            return error
        }
    }
}
