import EtcdMessages
import EtcdWire

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension Etcd {
    /// A role's permission to read or write a key range.
    public typealias Permission = Authpb_Permission
    /// Whether authentication is enabled.
    public typealias AuthStatusResponse = Etcdserverpb_AuthStatusResponse
    /// A user's roles.
    public typealias UserGetResponse = Etcdserverpb_AuthUserGetResponse
    /// All users.
    public typealias UserListResponse = Etcdserverpb_AuthUserListResponse
    /// A role's permissions.
    public typealias RoleGetResponse = Etcdserverpb_AuthRoleGetResponse
    /// All roles.
    public typealias RoleListResponse = Etcdserverpb_AuthRoleListResponse
}

/// Users and roles. With authentication enabled these requests need the root role, except that
/// users can read their own account and roles.
extension KVClient {
    // MARK: Authentication

    /// Enables authentication. Requires a user `root` with the role `root`.
    @discardableResult
    public func authEnable() async throws(KVClientError) -> Etcd.ResponseHeader {
        let response: Etcdserverpb_AuthEnableResponse = try await call(
            .authEnable, Etcdserverpb_AuthEnableRequest(), effect: .writes)
        return response.header
    }

    /// Disables authentication, which gives every client full access.
    @discardableResult
    public func authDisable() async throws(KVClientError) -> Etcd.ResponseHeader {
        let response: Etcdserverpb_AuthDisableResponse = try await call(
            .authDisable, Etcdserverpb_AuthDisableRequest(), effect: .writes)
        return response.header
    }

    /// Returns whether authentication is enabled.
    public func authStatus() async throws(KVClientError) -> Etcd.AuthStatusResponse {
        try await call(.authStatus, Etcdserverpb_AuthStatusRequest(), effect: .reads)
    }

    // MARK: Users

    /// Adds a user.
    ///
    /// - Parameters:
    ///   - name: the new user's name.
    ///   - password: nil for a user that authenticates only with a client certificate.
    @discardableResult
    public func userAdd(
        _ name: String, password: String?
    ) async throws(KVClientError) -> Etcd.ResponseHeader {
        var request = Etcdserverpb_AuthUserAddRequest()
        request.name = name
        request.password = password ?? ""
        if password == nil { request.options.noPassword = true }
        let response: Etcdserverpb_AuthUserAddResponse = try await call(
            .authUserAdd, request, effect: .writes)
        return response.header
    }

    /// Removes a user.
    @discardableResult
    public func userDelete(_ name: String) async throws(KVClientError) -> Etcd.ResponseHeader {
        var request = Etcdserverpb_AuthUserDeleteRequest()
        request.name = name
        let response: Etcdserverpb_AuthUserDeleteResponse = try await call(
            .authUserDelete, request, effect: .writes)
        return response.header
    }

    /// Changes a user's password, which invalidates the user's tokens.
    @discardableResult
    public func userChangePassword(
        _ name: String, to password: String
    ) async throws(KVClientError) -> Etcd.ResponseHeader {
        var request = Etcdserverpb_AuthUserChangePasswordRequest()
        request.name = name
        request.password = password
        let response: Etcdserverpb_AuthUserChangePasswordResponse = try await call(
            .authUserChangePassword, request, effect: .writes)
        return response.header
    }

    /// Lists a user's roles.
    public func userGet(_ name: String) async throws(KVClientError) -> Etcd.UserGetResponse {
        var request = Etcdserverpb_AuthUserGetRequest()
        request.name = name
        return try await call(.authUserGet, request, effect: .reads)
    }

    /// Lists all users.
    public func userList() async throws(KVClientError) -> Etcd.UserListResponse {
        try await call(.authUserList, Etcdserverpb_AuthUserListRequest(), effect: .reads)
    }

    /// Grants a role to a user.
    @discardableResult
    public func userGrantRole(
        _ role: String, to user: String
    ) async throws(KVClientError) -> Etcd.ResponseHeader {
        var request = Etcdserverpb_AuthUserGrantRoleRequest()
        request.user = user
        request.role = role
        let response: Etcdserverpb_AuthUserGrantRoleResponse = try await call(
            .authUserGrantRole, request, effect: .writes)
        return response.header
    }

    /// Revokes a role from a user.
    @discardableResult
    public func userRevokeRole(
        _ role: String, from user: String
    ) async throws(KVClientError) -> Etcd.ResponseHeader {
        var request = Etcdserverpb_AuthUserRevokeRoleRequest()
        request.name = user
        request.role = role
        let response: Etcdserverpb_AuthUserRevokeRoleResponse = try await call(
            .authUserRevokeRole, request, effect: .writes)
        return response.header
    }

    // MARK: Roles

    /// Adds a role without permissions.
    @discardableResult
    public func roleAdd(_ name: String) async throws(KVClientError) -> Etcd.ResponseHeader {
        var request = Etcdserverpb_AuthRoleAddRequest()
        request.name = name
        let response: Etcdserverpb_AuthRoleAddResponse = try await call(
            .authRoleAdd, request, effect: .writes)
        return response.header
    }

    /// Deletes a role and revokes it from all users.
    @discardableResult
    public func roleDelete(_ name: String) async throws(KVClientError) -> Etcd.ResponseHeader {
        var request = Etcdserverpb_AuthRoleDeleteRequest()
        request.role = name
        let response: Etcdserverpb_AuthRoleDeleteResponse = try await call(
            .authRoleDelete, request, effect: .writes)
        return response.header
    }

    /// Lists a role's permissions.
    public func roleGet(_ name: String) async throws(KVClientError) -> Etcd.RoleGetResponse {
        var request = Etcdserverpb_AuthRoleGetRequest()
        request.role = name
        return try await call(.authRoleGet, request, effect: .reads)
    }

    /// Lists all roles.
    public func roleList() async throws(KVClientError) -> Etcd.RoleListResponse {
        try await call(.authRoleList, Etcdserverpb_AuthRoleListRequest(), effect: .reads)
    }

    /// Grants a permission to a role, replacing any permission for the same range.
    @discardableResult
    public func roleGrantPermission(
        _ role: String, _ access: Etcd.Permission.TypeEnum, _ range: KeyRange
    ) async throws(KVClientError) -> Etcd.ResponseHeader {
        var request = Etcdserverpb_AuthRoleGrantPermissionRequest()
        request.name = role
        request.perm.permType = access
        request.perm.key = Data(range.start)
        request.perm.rangeEnd = Data(range.end)
        let response: Etcdserverpb_AuthRoleGrantPermissionResponse = try await call(
            .authRoleGrantPermission, request, effect: .writes)
        return response.header
    }

    /// Revokes a role's permission for exactly this range.
    @discardableResult
    public func roleRevokePermission(
        _ role: String, _ range: KeyRange
    ) async throws(KVClientError) -> Etcd.ResponseHeader {
        var request = Etcdserverpb_AuthRoleRevokePermissionRequest()
        request.role = role
        request.key = Data(range.start)
        request.rangeEnd = Data(range.end)
        let response: Etcdserverpb_AuthRoleRevokePermissionResponse = try await call(
            .authRoleRevokePermission, request, effect: .writes)
        return response.header
    }
}
