import EtcdWire

/// The identity of a request's user, as the receiving member authenticated it. Whether the user
/// still exists, and with which permissions, is decided from the replicated state when the request
/// executes.
public final class Principal: Equatable, Sendable {
    /// The user's name.
    public let name: [UInt8]
    /// The revision of `AuthState` at which the user authenticated. A later password change
    /// invalidates it. It is `.max` for a client certificate, which is verified for each
    /// connection.
    public let authRevision: UInt64

    /// The principal of a client with an invalid token, as opposed to a client without credentials.
    public static let invalidToken = Principal(name: [], authRevision: 1)

    /// Creates the principal of an authenticated user.
    public init(name: [UInt8], authRevision: UInt64) {
        self.name = name
        self.authRevision = authRevision
    }

    /// Returns whether both have the same user name and auth revision.
    public static func == (a: Principal, b: Principal) -> Bool {
        if a === b { return true }
        return a.name == b.name && a.authRevision == b.authRevision
    }
}

/// The effective permissions of one user, combined from the user's roles.
final class EffectivePermissions: Sendable {
    private let user: AuthState.User
    private let roles: [AuthState.Role]
    /// The ranges that each role grants. Reading them from `roles` would copy a role for each key.
    private let readable: [RangeUnion]
    private let writable: [RangeUnion]
    let isRoot: Bool
    /// Whether a user other than root may write any subscriber's status.
    let writesStatuses: Bool

    init(of user: AuthState.User, in state: AuthState) {
        self.user = user
        isRoot = user.isRoot
        roles = isRoot ? [] : user.roles.compactMap { state.roles[$0] }
        readable = roles.map(\.readable)
        writable = roles.map(\.writable)
        let statuses = RangeUnion([KeyRange(prefix: ReservedKeys.instances[...])])
        writesStatuses = writable.contains { !$0.intersection(statuses).isEmpty }
    }

    var name: [UInt8] { user.name }

    /// Whether the user has no write permission for any key.
    var isReadOnly: Bool { !isRoot && writable.allSatisfy(\.isEmpty) }

    func has(role: [UInt8]) -> Bool { user.roles.contains(role) }

    /// Returns the farthest end of a range from `key` to which a single role grants this access, or
    /// nil if no role grants it for `key`.
    private func reach(_ access: Permission.Access, from key: ArraySlice<UInt8>) -> RangeUnion.End?
    {
        var reached: RangeUnion.End?
        for role in roles {
            guard let end = role.ranges(for: access).end(from: key) else { continue }
            if reached.map({ !$0.reaches(end) }) ?? true { reached = end }
        }
        return reached
    }

    /// Returns whether the user has this access to all keys of a range. Several roles may cover the
    /// range together.
    func allow(_ access: Permission.Access, _ range: KeyRange) -> Bool {
        if isRoot { return true }
        // An empty range still reveals something about its start key, so it needs access to that
        // key.
        let wanted = range.isEmpty ? RangeUnion.End.before(range.start + [0]) : range.end
        var start = range.start
        while let end = reach(access, from: start) {
            if end.reaches(wanted) { return true }
            guard case .before(let next) = end else { return true }
            start = next
        }
        return false
    }

    func allow(_ access: Permission.Access, key: ArraySlice<UInt8>) -> Bool {
        isRoot || (access == .read ? readable : writable).contains { $0.contains(key) }
    }

    func allowReadingAnyKey(under prefix: ArraySlice<UInt8>) -> Bool {
        isRoot || readable.contains { $0.first(from: prefix)?.starts(with: prefix) == true }
    }

    /// The keys that a user other than root may read. A staged value also needs permission for its
    /// target key.
    var readableKeys: RangeUnion {
        let granted = roles.flatMap { $0.ranges(for: .read).ranges }
        let prefix = ReservedKeys.newValues[...]
        let end = prefix.dropLast() + [prefix[prefix.endIndex - 1] + 1]
        let staged = granted.map { range in
            guard case .before(let last) = range.bound else {
                return KeyRange(key: prefix + range.start, rangeEnd: end)
            }
            return KeyRange(key: prefix + range.start, rangeEnd: prefix + last)
        }
        let others = [KeyRange(key: [0], rangeEnd: prefix), KeyRange(key: end, rangeEnd: [0])]
        return RangeUnion(granted).intersection(RangeUnion(staged + others))
    }

    /// Returns whether the user has this access to all keys of a lease. It examines at most one key
    /// per granted range.
    func allow(
        _ access: Permission.Access, keysOfLease id: Int64, in leasedKeys: TreeView<LeaseOrder>
    ) -> Bool {
        if isRoot { return true }
        var rest = KeyRange.everything
        while true {
            var next: ArraySlice<UInt8>?
            leasedKeys.scan(lead: id, rest) { version in
                next = version.withKey { [UInt8]($0)[...] }
                return false
            }
            guard let next else { return true }
            guard let end = reach(access, from: next) else { return false }
            guard case .before(let key) = end else { return true }
            rest = KeyRange(key: key, rangeEnd: [0])
        }
    }
}

extension AuthState {
    /// Returns the user's index in `users`. Throws if the credentials are absent or no longer
    /// valid.
    func userIndex(_ name: ArraySlice<UInt8>, authRevision: UInt64) throws(EtcdError) -> Int {
        guard !name.isEmpty else { throw authRevision == 0 ? .userNameEmpty : .invalidAuthToken }
        guard let index = users.index(of: name) else {
            // A certificate remains valid after its user is deleted.
            throw authRevision == .max ? .permissionDenied : .invalidAuthToken
        }
        guard authRevision >= users.items[index].passwordRevision else { throw .invalidAuthToken }
        return index
    }
}
