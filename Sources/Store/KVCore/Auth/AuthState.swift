import EtcdWire

/// The replicated users and roles, and whether authentication is enabled.
///
/// Only `AuthChange` modifies this value. A user's effective permissions are not stored but looked
/// up in the user's roles. Each role keeps its ranges merged, so the cost of a change depends only
/// on the affected role.
public struct AuthState: Sendable {
    /// The maximum length of a user or role name in bytes. Every entry contains its user's name.
    public static let maximumNameBytes = 1_024
    /// The name of the user and of the role that have all permissions.
    public static let root = [UInt8]("root".utf8)
    /// The length of the token-signing secret, in bytes.
    public static let tokenSecretBytes = 32

    /// Whether authentication is enabled.
    public internal(set) var isEnabled = false
    /// The auth revision, which starts at 1 and increases with each change.
    public internal(set) var revision: UInt64 = 1
    /// The secret that all members use to sign and verify tokens; empty before the first change.
    public internal(set) var tokenSecret: [UInt8] = []

    var users = NameTable<User>()
    var roles = NameTable<Role>()

    /// Creates the state of a new cluster, without users or roles.
    public init() {}

    /// Whether users and roles have never been changed.
    public var isPristine: Bool { revision == 1 }

    /// A user with a password hash and roles.
    public struct User: Named, Equatable {
        /// The user's name.
        public let name: [UInt8]
        /// The bcrypt hash of the password; nil for a user that authenticates only with a
        /// certificate.
        public internal(set) var passwordHash: [UInt8]?
        /// The revision of the last password change or `auth disable`. Older tokens are invalid.
        public internal(set) var passwordRevision: UInt64
        /// The names of the user's roles, in ascending order.
        public internal(set) var roles: [[UInt8]] = []

        /// Whether the user has the root role, and so all permissions.
        var isRoot: Bool { roles.contains(AuthState.root) }
    }

    /// A named set of permissions, with their ranges merged for lookup.
    struct Role: Named {
        let name: [UInt8]
        /// The permissions in ascending key order.
        private(set) var permissions: [Permission] = []
        private(set) var readable = RangeUnion([])
        private(set) var writable = RangeUnion([])

        init(name: [UInt8], permissions: [Permission] = []) {
            self.name = name
            set(permissions)
        }

        mutating func set(_ new: [Permission]) {
            permissions = new
            readable = RangeUnion(new.filter { $0.access.includes(.read) }.map(\.range))
            writable = RangeUnion(new.filter { $0.access.includes(.write) }.map(\.range))
        }

        /// Adds a permission after those with the same key, replacing one for the same range.
        mutating func grant(_ new: Permission) {
            let place: Int = permissions.partitionPoint {
                compareBytes($0.key[...], new.key[...]) <= 0
            }
            let isReplaced = { (old: Permission) -> Bool in
                old.hasRange(key: new.key, rangeEnd: new.rangeEnd)
            }
            let replaces: Bool = permissions[..<place].reversed().prefix { $0.key == new.key }
                .contains(where: isReplaced)
            guard !replaces else {
                return set(
                    permissions[..<place].filter { !isReplaced($0) } + [new] + permissions[place...]
                )
            }
            permissions.insert(new, at: place)
            if new.access.includes(.read) { readable.insert(new.range) }
            if new.access.includes(.write) { writable.insert(new.range) }
        }

        func ranges(for access: Permission.Access) -> RangeUnion {
            access == .read ? readable : writable
        }
    }

    // MARK: Queries

    /// Returns the user with this name, if it exists.
    public func user(_ name: [UInt8]) -> User? { users[name] }

    /// All users' names, ascending.
    public var userNames: [[UInt8]] { users.items.map(\.name) }

    /// All roles' names, ascending.
    public var roleNames: [[UInt8]] { roles.items.map(\.name) }

    /// Returns a role's permissions, or nil if it does not exist. As in etcd, the root role always
    /// has read and write access to all keys.
    public func permissions(ofRole name: [UInt8]) -> [Permission]? {
        guard let role = roles[name] else { return nil }
        return name == Self.root
            ? [Permission(.readWrite, key: [], rangeEnd: [0])] : role.permissions
    }
}
