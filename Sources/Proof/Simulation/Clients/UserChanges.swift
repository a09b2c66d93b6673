import KVCore
import MartletRaftCore

/// Generates changes to users and roles. It first creates root and enables authentication, then
/// makes random changes.
struct UserChanges {
    static let users = ["root", "ann", "bob", "cy"].map { [UInt8]($0.utf8) }
    private static let roles = ["app", "ops"].map { [UInt8]($0.utf8) }

    let keys: Int
    let changesOnlyRoles: Bool
    var random: RandomStream

    mutating func next(_ present: UserModel) -> AuthChange {
        let root = AuthState.root
        if !present.isEnabled, random.chance(800) {
            guard let user = present.users[root] else { return .addUser(root, passwordHash: [1]) }
            return user.roles.contains(root) ? .enable : .grantRole(root, user: root)
        }
        let user = random.pick(Self.users) ?? root
        let role = random.pick(Self.roles) ?? root
        // Create missing users and roles first, or no request would be permitted.
        if present.users[user] == nil, random.chance(800) {
            return .addUser(user, passwordHash: [1])
        }
        if present.roles[role] == nil, random.chance(800) { return .addRole(role) }
        if changesOnlyRoles {
            if present.users[user]?.roles.isEmpty == true { return .grantRole(role, user: user) }
            return random.chance(550)
                ? revocation(from: role, present) : .grantPermission(permission(), role: role)
        }
        switch random.index(20) {
        case 0: return random.chance(300) ? .disable : .enable
        case 1: return .addUser(user, passwordHash: nil)
        case 2: return .deleteUser(user)
        case 3, 4: return .changePassword(user, hash: [2])
        case 5: return .addRole(role)
        case 6: return .deleteRole(role)
        case 7...10: return .grantRole(random.chance(50) ? root : role, user: user)
        case 11, 12: return .revokeRole(random.chance(50) ? root : role, user: user)
        case 13, 14: return revocation(from: role, present)
        default: return .grantPermission(permission(), role: role)
        }
    }

    private mutating func revocation(from role: [UInt8], _ present: UserModel) -> AuthChange {
        if let granted = random.pick(present.roles[role] ?? []), random.chance(900) {
            return .revokePermission(key: granted.key, rangeEnd: granted.rangeEnd, role: role)
        }
        return .revokePermission(key: key(), rangeEnd: [], role: role)
    }

    private mutating func key() -> [UInt8] { Array("k\(random.index(keys))".utf8) }

    private mutating func permission() -> Permission {
        let access = random.pick([Permission.Access.read, .write, .readWrite, .readWrite]) ?? .read
        switch random.index(6) {
        case 0: return Permission(access, key: [0], rangeEnd: [0])
        case 1: return Permission(access, key: Array("k".utf8), rangeEnd: [0])
        case 2, 3:
            let first = key()
            let last = key()
            guard first.lexicographicallyPrecedes(last) else { fallthrough }
            return Permission(access, key: first, rangeEnd: last)
        default: return Permission(access, key: key())
        }
    }
}
