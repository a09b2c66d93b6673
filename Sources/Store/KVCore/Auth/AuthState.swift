import EtcdWire

/// Users, roles, and whether they count: part of the replicated state.
///
/// A value that `AuthChange` alone changes. What a user may do isn't kept: it is asked of the user's
/// roles, each of which keeps its ranges merged, so that a change costs no more than the role it is about.
public struct AuthState: Sendable {
    /// Bytes of a name, at most: it stands in every entry of its user.
    public static let maximumNameBytes = 1_024
    /// The user and the role that may do everything.
    public static let root = [UInt8]("root".utf8)
    /// Bytes of a secret for tokens.
    public static let tokenSecretBytes = 32

    /// Whether calls need a user.
    public internal(set) var isEnabled = false
    /// Counts the changes, from 1 on.
    public internal(set) var revision: UInt64 = 1
    /// What members sign tokens with, so that each can check them all; empty before the first change.
    public internal(set) var tokenSecret: [UInt8] = []

    var users = NameTable<User>()
    var roles = NameTable<Role>()

    /// No users, as in a new cluster.
    public init() {}

    /// Whether anybody has changed anything.
    public var isPristine: Bool { revision == 1 }

    /// A user.
    public struct User: Named, Equatable {
        /// The user's name.
        public let name: [UInt8]
        /// The password's hash as bcrypt writes it; nil for a user who has none, and proves who they are
        /// with a certificate.
        public internal(set) var passwordHash: [UInt8]?
        /// The revision of the last password change or `auth disable`. Older tokens are invalid.
        public internal(set) var passwordRevision: UInt64
        /// The roles' names, ascending.
        public internal(set) var roles: [[UInt8]] = []

        /// Whether the user may do everything.
        var isRoot: Bool { roles.contains(AuthState.root) }
    }

    /// A role.
    struct Role: Named {
        let name: [UInt8]
        /// By ascending key.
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

        /// Adds a permission behind those with the same key, replacing one for the same range.
        mutating func grant(_ new: Permission) {
            var (place, end): (Int, Int) = (0, permissions.count)
            while place < end {
                let middle: Int = (place + end) / 2
                let isAfter: Bool = compareBytes(permissions[middle].key[...], new.key[...]) > 0
                if isAfter { end = middle } else { place = middle + 1 }
            }
            let isReplaced = { (old: Permission) -> Bool in
                old.covers(key: new.key, rangeEnd: new.rangeEnd)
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

    // MARK: What is told of them

    /// The user of this name.
    public func user(_ name: [UInt8]) -> User? { users[name] }

    /// All users' names, ascending.
    public var userNames: [[UInt8]] { users.items.map(\.name) }

    /// All roles' names, ascending.
    public var roleNames: [[UInt8]] { roles.items.map(\.name) }

    /// What a role allows; nil if there is no such role. As in etcd, root's is everything, whatever was
    /// granted to it.
    public func permissions(ofRole name: [UInt8]) -> [Permission]? {
        guard let role = roles[name] else { return nil }
        return name == Self.root
            ? [Permission(.readWrite, key: [], rangeEnd: [0])] : role.permissions
    }
}
