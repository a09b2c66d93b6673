import EtcdWire

/// The `Rights` of the users that have made a request since users or roles last changed. It belongs
/// to one store, and no result depends on it.
final class RightsCache {
    /// The state that `byUser` was derived from.
    @exclusivity(unchecked) private var state: Boxed<AuthState>?
    @exclusivity(unchecked) private var byUser: [Rights?] = []
    /// The places in `byUser` that are filled.
    private var filled: [Int] = []

    /// Takes time in proportion to the cached users, not to all of them.
    func removeAll() {
        state = nil
        for index in filled { byUser[index] = nil }
        filled.removeAll()
    }

    /// The permissions of a caller whose proof is valid. Authentication must be enabled.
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
    /// The caller's permissions; nil while authentication is disabled.
    @inline(__always)
    func rights(of principal: Principal?) throws(EtcdError) -> Rights? {
        guard isAuthEnabled else { return nil }
        guard let principal else { throw .userNameEmpty }
        return try rightsCache.rights(
            of: principal.name[...], provenAt: principal.provenAt, in: authBox)
    }
}
