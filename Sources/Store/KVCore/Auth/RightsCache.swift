import EtcdWire

/// The `Rights` of the users that have made a request since users or roles last changed. It belongs
/// to one store, and no result depends on it.
final class RightsCache {
    /// The state that `byUser` was derived from.
    @exclusivity(unchecked) private var state: Boxed<AuthState>?
    @exclusivity(unchecked) private var byUser: [Rights?] = []
    /// The indices of the non-nil elements of `byUser`.
    private var filled: [Int] = []

    /// Clears the cache in time proportional to the number of cached users, not of all users.
    func removeAll() {
        state = nil
        for index in filled { byUser[index] = nil }
        filled.removeAll()
    }

    /// Returns the permissions of a user whose credentials are valid. Authentication must be
    /// enabled.
    func rights(
        of name: ArraySlice<UInt8>, provenAt: UInt64, in auth: Boxed<AuthState>
    ) throws(EtcdError) -> Rights {
        let index = try auth.value.userIndex(name, provenAt: provenAt)
        if state !== auth {
            removeAll()
            state = auth
            byUser += repeatElement(nil, count: max(0, auth.value.users.items.count - byUser.count))
        }
        if let rights = byUser[index] { return rights }
        let rights = Rights(of: auth.value.users.items[index], in: auth.value)
        byUser[index] = rights
        filled.append(index)
        return rights
    }
}

extension Store {
    /// Returns the principal's permissions, or nil while authentication is disabled.
    @inline(__always)
    func rights(of principal: Principal?) throws(EtcdError) -> Rights? {
        guard isAuthEnabled else { return nil }
        guard let principal else { throw .userNameEmpty }
        return try rightsCache.rights(
            of: principal.name[...], provenAt: principal.provenAt, in: authBox)
    }
}
