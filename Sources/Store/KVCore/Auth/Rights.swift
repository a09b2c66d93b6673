import EtcdWire

/// Who makes a call, as far as the member that took it could find out. Whether there is still such a user,
/// and what they may do, is found out from the replicated state when the call is decided.
public final class Principal: Equatable, Sendable {
    /// The user's name.
    public let name: [UInt8]
    /// The revision of `AuthState` at which the user proved who they are: what came before a new password
    /// proves nothing any more. With a certificate, which proves it with each connection, `.max`.
    public let provenAt: UInt64

    /// Whoever shows a token that proves nothing, which is something else than to be nobody.
    public static let impostor = Principal(name: [], provenAt: 1)

    /// A caller who proved that they are this user.
    public init(name: [UInt8], provenAt: UInt64) {
        self.name = name
        self.provenAt = provenAt
    }

    /// Whether both are the same proof of the same user.
    public static func == (a: Principal, b: Principal) -> Bool {
        a === b || a.name == b.name && a.provenAt == b.provenAt
    }
}

/// What the caller of one request may do.
final class Rights: Sendable {
    private let user: AuthState.User
    private let roles: [AuthState.Role]
    /// What each role grants. Taking it from `roles` would copy a role for each key.
    private let readable: [RangeUnion]
    private let writable: [RangeUnion]
    let isRoot: Bool

    init(of user: AuthState.User, in state: AuthState) {
        self.user = user
        isRoot = user.isRoot
        roles = isRoot ? [] : user.roles.compactMap { state.roles[$0] }
        readable = roles.map(\.readable)
        writable = roles.map(\.writable)
    }

    var name: [UInt8] { user.name }

    /// Whether there is no key that the caller may write.
    var isReadOnly: Bool { !isRoot && writable.allSatisfy(\.isEmpty) }

    func has(role: [UInt8]) -> Bool { user.roles.contains(role) }

    /// How far from a key on all may be read, or written, by what a single role allows; nil if not even
    /// the key itself.
    private func reach(_ access: Permission.Access, from key: ArraySlice<UInt8>) -> RangeUnion.End?
    {
        var reached: RangeUnion.End?
        for role in roles {
            guard let end = role.ranges(for: access).end(from: key) else { continue }
            if reached.map({ !$0.reaches(end) }) ?? true { reached = end }
        }
        return reached
    }

    /// Whether all keys of a range may be read, or written. Grants of several roles may cover it together.
    func allow(_ access: Permission.Access, _ range: KeyRange) -> Bool {
        if isRoot { return true }
        // What holds no key tells something about where it begins.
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

    /// Whether all keys of a lease may be read, or written. Looks at as many of them as there are grants.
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
    /// The place in `users` of a caller whose proof is valid.
    func userIndex(_ name: ArraySlice<UInt8>, provenAt: UInt64) throws(EtcdError) -> Int {
        guard !name.isEmpty else { throw provenAt == 0 ? .userNameEmpty : .invalidAuthToken }
        guard let index = users.index(of: name) else {
            // A certificate goes on being good when its user is gone.
            throw provenAt == .max ? .permissionDenied : .invalidAuthToken
        }
        guard provenAt >= users.items[index].passwordRevision else { throw .invalidAuthToken }
        return index
    }
}
