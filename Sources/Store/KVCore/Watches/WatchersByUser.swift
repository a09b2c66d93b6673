/// The watchers of each user and role, so that an auth change visits only those that it can affect.
struct WatchersByUser: ~Copyable {
    private struct User {
        var watchers: [Watcher] = []
        /// The roles under which `holders` lists the user.
        var roles: [[UInt8]] = []
    }

    private var users: [[UInt8]: User] = [:]
    private var holders: [[UInt8]: Set<[UInt8]>] = [:]

    mutating func add(_ watcher: Watcher, _ store: borrowing Store) {
        guard let name = watcher.principal?.name else { return }
        watcher.userSlot = users[name]?.watchers.count ?? 0
        users[name, default: User()].watchers.append(watcher)
        updateRoles(of: watcher, store)
    }

    mutating func remove(_ watcher: Watcher) {
        guard let name = watcher.principal?.name, let last = users[name]?.watchers.removeLast()
        else { return }
        if last !== watcher {
            last.userSlot = watcher.userSlot
            users[name]?.watchers[last.userSlot] = last
        } else if last.userSlot == 0 {
            setRoles([], of: name)
            users[name] = nil
        }
    }

    /// Every review calls this, and every change of a user's roles causes a review.
    mutating func updateRoles(of watcher: Watcher, _ store: borrowing Store) {
        guard let name = watcher.principal?.name else { return }
        setRoles(store.auth.user(name)?.roles ?? [], of: name)
    }

    private mutating func setRoles(_ roles: [[UInt8]], of name: [UInt8]) {
        guard let old = users[name]?.roles, old != roles else { return }
        for role in old {
            holders[role]?.remove(name)
            if holders[role]?.isEmpty == true { holders[role] = nil }
        }
        for role in roles { holders[role, default: []].insert(name) }
        users[name]?.roles = roles
    }

    /// Returns the watchers whose permissions a change can affect, or nil for all.
    func affected(by change: AuthChange) -> [Watcher]? {
        switch change {
        case .enable, .disable: nil
        case .addUser(let name, _), .deleteUser(let name), .changePassword(let name, _),
            .grantRole(_, let name), .revokeRole(_, let name):
            users[name]?.watchers ?? []
        case .addRole(let role), .deleteRole(let role), .grantPermission(_, let role),
            .revokePermission(_, _, let role):
            holders[role, default: []].sorted { $0.lexicographicallyPrecedes($1) }
                .flatMap { users[$0]?.watchers ?? [] }
        }
    }
}
