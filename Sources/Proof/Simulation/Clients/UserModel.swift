import EtcdWire
import KVCore

/// A deliberately simple model of etcd's users, roles and permissions. It shares no code with the
/// implementation that it is compared with.
struct UserModel {
    /// A permission that a request needs.
    enum Need {
        case user
        case root
        /// Permission to write at least one key.
        case writer
        /// Permission to read or write all keys of a range.
        case keys(Permission.Access, [UInt8], [UInt8])
    }
    struct User {
        /// Tokens issued before this auth revision are invalid.
        var minAuthRevision: UInt64
        var roles: Set<[UInt8]> = []
    }

    private(set) var isEnabled = false
    private(set) var revision: UInt64 = 1
    private(set) var users: [[UInt8]: User] = [:]
    private(set) var roles: [[UInt8]: [Permission]] = [:]

    // MARK: - Changes

    /// Applies a change, or returns the error that rejects it.
    mutating func apply(_ change: AuthChange, clusterVersion: UInt32) -> EtcdError? {
        let root = AuthState.root
        switch change {
        case .enable:
            guard !isEnabled else { return nil }
            guard let user = users[root] else { return .rootUserNotExist }
            guard user.roles.contains(root) else { return .rootRoleNotGranted }
            isEnabled = true
            return nil
        case .disable:
            guard isEnabled else { return nil }
            isEnabled = false
            if clusterVersion >= ClusterVersionRecord.versionWithTokenRevocation {
                for name in users.keys { users[name]!.minAuthRevision = revision + 1 }
            }
        case .addUser(let name, _):
            guard users[name] == nil else { return .userExists }
            users[name] = User(minAuthRevision: revision + 1)
        case .deleteUser(let name):
            if isEnabled, name == root { return .invalidAuthManagement }
            guard users.removeValue(forKey: name) != nil else { return .userNotFound }
        case .changePassword(let name, _):
            guard users[name] != nil else { return .userNotFound }
            users[name]!.minAuthRevision = revision + 1
        case .grantRole(let role, let name):
            guard let user = users[name] else { return .userNotFound }
            guard role == root || roles[role] != nil else { return .roleNotFound }
            if user.roles.contains(role) { return nil }
            users[name]!.roles.insert(role)
        case .revokeRole(let role, let name):
            if isEnabled, role == root, name == root { return .invalidAuthManagement }
            guard users[name] != nil else { return .userNotFound }
            guard users[name]!.roles.remove(role) != nil else { return .roleNotGranted }
        case .addRole(let name):
            guard roles[name] == nil else { return .roleExists }
            roles[name] = []
        case .deleteRole(let name):
            if isEnabled, name == root { return .invalidAuthManagement }
            guard roles.removeValue(forKey: name) != nil else { return .roleNotFound }
            for user in users.keys { users[user]!.roles.remove(name) }
        case .grantPermission(let permission, let role):
            guard roles[role] != nil else { return .roleNotFound }
            roles[role]!.removeAll {
                $0.key == permission.key && $0.rangeEnd == permission.rangeEnd
            }
            roles[role]!.append(permission)
        case .revokePermission(let key, let end, let role):
            guard let permissions = roles[role] else { return .roleNotFound }
            let left = permissions.filter { $0.key != key || $0.rangeEnd != end }
            guard left.count < permissions.count else { return .permissionNotGranted }
            roles[role] = left
        }
        revision += 1
        return nil
    }

    // MARK: - Permissions

    /// Returns the error that denies a request, or nil if the request is permitted.
    func denial(of needs: [Need], by caller: Principal?) -> EtcdError? {
        guard isEnabled else { return nil }
        guard let caller else { return .userNameEmpty }
        guard let user = users[caller.name], caller.authRevision >= user.minAuthRevision else {
            return .invalidAuthToken
        }
        if user.roles.contains(AuthState.root) { return nil }
        let permissions = user.roles.flatMap { roles[$0] ?? [] }
        let isAllowed = needs.allSatisfy { need in
            switch need {
            case .user: true
            case .root: false
            case .writer: permissions.contains { $0.access != .read && !$0.isEmptyRange }
            case .keys(let access, let key, let end):
                Self.allow(
                    Span(key, end),
                    permissions.filter { $0.access == access || $0.access == .readWrite }
                        .map { Span($0.key, $0.rangeEnd) })
            }
        }
        return isAllowed ? nil : .permissionDenied
    }

    /// A half-open key range. A nil `end` means that it is unbounded.
    private struct Span {
        var start: [UInt8]
        var end: [UInt8]?

        init(_ key: [UInt8], _ rangeEnd: [UInt8]) {
            start = key
            let hasKeys = rangeEnd == [0] || key.lexicographicallyPrecedes(rangeEnd)
            if rangeEnd.isEmpty || !hasKeys {
                // An empty range is treated as its start key.
                end = key + [0]
            } else {
                end = rangeEnd == [0] ? nil : rangeEnd
            }
        }

        func holds(_ key: [UInt8]) -> Bool {
            !key.lexicographicallyPrecedes(start)
                && (end.map { key.lexicographicallyPrecedes($0) } ?? true)
        }
    }

    /// Whether the allowed spans cover `wanted`. Any gap would begin at the start of `wanted` or at
    /// the end of an allowed span, so only those keys are tested.
    private static func allow(_ wanted: Span, _ allowed: [Span]) -> Bool {
        let beginnings = [wanted.start] + allowed.compactMap(\.end).filter(wanted.holds)
        return beginnings.allSatisfy { key in allowed.contains { $0.holds(key) } }
    }
}

extension Permission {
    fileprivate var isEmptyRange: Bool {
        !rangeEnd.isEmpty && rangeEnd != [0] && !key.lexicographicallyPrecedes(rangeEnd)
    }
}
