import EtcdWire
import MartletByteCoding

/// A change to users, roles or the authentication setting.
public enum AuthChange: Equatable, Sendable {
    /// Enables authentication.
    case enable
    /// Disables authentication.
    case disable
    /// Adds a user with this bcrypt password hash, or without a password if it is nil.
    case addUser([UInt8], passwordHash: [UInt8]?)
    /// Deletes a user.
    case deleteUser([UInt8])
    /// Sets a user's password hash.
    case changePassword([UInt8], hash: [UInt8])
    /// Grants a role to a user.
    case grantRole([UInt8], user: [UInt8])
    /// Revokes a role from a user.
    case revokeRole([UInt8], user: [UInt8])
    /// Adds a role without permissions.
    case addRole([UInt8])
    /// Deletes a role and revokes it from all users.
    case deleteRole([UInt8])
    /// Grants a permission to a role, replacing its permission for the same range.
    case grantPermission(Permission, role: [UInt8])
    /// Revokes a role's permission for this range.
    case revokePermission(key: [UInt8], rangeEnd: [UInt8], role: [UInt8])
}

/// The body of an `auth` entry.
///
/// Layout, little-endian: tag u8, then the change's associated values in declaration order, each
/// prefixed with its length u32. A permission has its access u8 before its key and range end. An
/// absent hash is encoded as empty. The length-prefixed token secret comes last. The proposing
/// member generates it, and it takes effect only if the cluster has none yet.
public struct AuthEntry: Equatable, Sendable {
    /// The change to apply.
    public var change: AuthChange
    /// The proposed token-signing secret, of `AuthState.tokenSecretBytes` bytes.
    public var tokenSecret: [UInt8]

    /// Creates the entry for a change.
    public init(_ change: AuthChange, tokenSecret: [UInt8]) {
        self.change = change
        self.tokenSecret = tokenSecret
    }

    private enum Tag: UInt8 {
        case enable = 1
        case disable = 2
        case addUser = 3
        case deleteUser = 4
        case changePassword = 5
        case grantRole = 6
        case revokeRole = 7
        case addRole = 8
        case deleteRole = 9
        case grantPermission = 10
        case revokePermission = 11
    }

    /// Returns the encoded entry body.
    public func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        func begin(_ tag: Tag, _ parts: [UInt8]...) {
            bytes.append(tag.rawValue)
            for part in parts { bytes.append(lengthPrefixed: part) }
        }
        switch change {
        case .enable: begin(.enable)
        case .disable: begin(.disable)
        case .addUser(let name, let hash): begin(.addUser, name, hash ?? [])
        case .deleteUser(let name): begin(.deleteUser, name)
        case .changePassword(let name, let hash): begin(.changePassword, name, hash)
        case .grantRole(let role, let user): begin(.grantRole, role, user)
        case .revokeRole(let role, let user): begin(.revokeRole, role, user)
        case .addRole(let name): begin(.addRole, name)
        case .deleteRole(let name): begin(.deleteRole, name)
        case .grantPermission(let permission, let role):
            begin(.grantPermission)
            permission.append(to: &bytes)
            bytes.append(lengthPrefixed: role)
        case .revokePermission(let key, let rangeEnd, let role):
            begin(.revokePermission, key, rangeEnd, role)
        }
        bytes.append(lengthPrefixed: tokenSecret)
        return bytes
    }

    /// Decodes an entry body, or returns nil if it is malformed.
    public static func decode(_ body: ArraySlice<UInt8>) -> AuthEntry? {
        try? body.parsed { reader throws(MalformedBytes) in
            let change = try decodeChange(&reader)
            let secret = [UInt8](try reader.lengthPrefixed())
            guard secret.count == AuthState.tokenSecretBytes else { throw MalformedBytes() }
            return AuthEntry(change, tokenSecret: secret)
        }
    }

    private static func decodeChange(
        _ reader: inout ByteReader
    ) throws(MalformedBytes) -> AuthChange {
        func part() throws(MalformedBytes) -> [UInt8] { [UInt8](try reader.lengthPrefixed()) }
        guard let tag = Tag(rawValue: try reader.integer()) else { throw MalformedBytes() }
        switch tag {
        case .enable: return .enable
        case .disable: return .disable
        case .addUser:
            let name = try part()
            let hash = try part()
            return .addUser(name, passwordHash: hash.isEmpty ? nil : hash)
        case .deleteUser: return .deleteUser(try part())
        case .changePassword: return .changePassword(try part(), hash: try part())
        case .grantRole: return .grantRole(try part(), user: try part())
        case .revokeRole: return .revokeRole(try part(), user: try part())
        case .addRole: return .addRole(try part())
        case .deleteRole: return .deleteRole(try part())
        case .grantPermission:
            let permission = try Permission(&reader)
            return .grantPermission(permission, role: try part())
        case .revokePermission:
            return .revokePermission(key: try part(), rangeEnd: try part(), role: try part())
        }
    }
}

extension AuthState {
    /// Applies a change, or fails with etcd's error and changes nothing.
    ///
    /// - Returns: Whether the state changed.
    mutating func apply(_ entry: AuthEntry) throws(EtcdError) -> Bool {
        let isChanged = try make(entry.change)
        if tokenSecret.isEmpty { tokenSecret = entry.tokenSecret }
        // As in etcd, enabling authentication does not increment the auth revision.
        if isChanged, entry.change != .enable { revision += 1 }
        return isChanged
    }

    /// Invalidates every token issued before the current revision, as a password change does.
    mutating func revokeTokens() {
        for var user in users.items {
            user.passwordRevision = revision
            users.set(user)
        }
    }

    private mutating func make(_ change: AuthChange) throws(EtcdError) -> Bool {
        switch change {
        case .enable:
            guard !isEnabled else { return false }
            guard let root = users[Self.root] else { throw .rootUserNotExist }
            guard root.isRoot else { throw .rootRoleNotGranted }
            isEnabled = true
        case .disable:
            guard isEnabled else { return false }
            isEnabled = false
        case .addUser(let name, let hash):
            guard !name.isEmpty else { throw .userNameEmpty }
            try Self.checkLength(of: name)
            guard users[name] == nil else { throw .userExists }
            users.set(User(name: name, passwordHash: hash, passwordRevision: revision + 1))
        case .deleteUser(let name):
            try checkIsNotRoot(name)
            _ = try user(named: name)
            users.remove(name)
        case .changePassword(let name, let hash):
            var user = try user(named: name)
            // As in etcd, a user that was added without a password never gets one.
            if user.passwordHash != nil { user.passwordHash = hash }
            user.passwordRevision = revision + 1
            users.set(user)
        case .grantRole, .revokeRole: return try changeRoles(change)
        case .addRole, .deleteRole, .grantPermission, .revokePermission: try changeRole(change)
        }
        return true
    }

    private mutating func changeRoles(_ change: AuthChange) throws(EtcdError) -> Bool {
        switch change {
        case .grantRole(let role, let name):
            var user = try user(named: name)
            guard role == Self.root || roles[role] != nil else { throw .roleNotFound }
            guard !user.roles.contains(role) else { return false }
            user.roles.append(role)
            user.roles.sort { compareBytes($0[...], $1[...]) < 0 }
            users.set(user)
        case .revokeRole(let role, let name):
            if role == Self.root { try checkIsNotRoot(name) }
            var user = try user(named: name)
            guard user.roles.contains(role) else { throw .roleNotGranted }
            user.roles.removeAll { $0 == role }
            users.set(user)
        case .enable, .disable, .addUser, .deleteUser, .changePassword, .addRole, .deleteRole,
            .grantPermission, .revokePermission:
            preconditionFailure("the change does not grant or revoke a role")
        }
        return true
    }

    private mutating func changeRole(_ change: AuthChange) throws(EtcdError) {
        switch change {
        case .addRole(let name):
            guard !name.isEmpty else { throw .roleNameEmpty }
            try Self.checkLength(of: name)
            guard roles[name] == nil else { throw .roleExists }
            roles.set(Role(name: name))
        case .deleteRole(let name):
            try checkIsNotRoot(name)
            _ = try role(named: name)
            roles.remove(name)
            for var user in users.items where user.roles.contains(name) {
                user.roles.removeAll { $0 == name }
                users.set(user)
            }
        case .grantPermission(let permission, let name):
            guard permission.isValid else { throw .invalidAuthManagement }
            guard roles.update(name, { $0.grant(permission) }) else { throw .roleNotFound }
        case .revokePermission(let key, let rangeEnd, let name):
            var role = try role(named: name)
            let left = role.permissions.filter { !$0.hasRange(key: key, rangeEnd: rangeEnd) }
            guard left.count < role.permissions.count else { throw .permissionNotGranted }
            role.set(left)
            roles.set(role)
        case .enable, .disable, .addUser, .deleteUser, .changePassword, .grantRole, .revokeRole:
            preconditionFailure("the change does not modify a role")
        }
    }

    private func user(named name: [UInt8]) throws(EtcdError) -> User {
        guard let user = users[name] else { throw .userNotFound }
        return user
    }

    private func role(named name: [UInt8]) throws(EtcdError) -> Role {
        guard let role = roles[name] else { throw .roleNotFound }
        return role
    }

    /// Protects the root user and role while authentication is enabled. Without them, the cluster
    /// could no longer be administered.
    private func checkIsNotRoot(_ name: [UInt8]) throws(EtcdError) {
        guard !isEnabled || name != Self.root else { throw .invalidAuthManagement }
    }

    private static func checkLength(of name: [UInt8]) throws(EtcdError) {
        guard name.count <= maximumNameBytes else {
            throw EtcdError(
                code: .invalidArgument,
                message:
                    "martlet: the name has \(name.count) bytes; the maximum is \(maximumNameBytes)")
        }
    }
}
