import EtcdWire

/// The `EffectivePermissions` of the users that have made a request since users or roles last
/// changed, and the leases that they have renewed. It belongs to one store, and no result depends on
/// it.
final class PermissionCache {
    /// The state that `byUser` was derived from.
    @exclusivity(unchecked) private var state: Boxed<AuthState>?
    @exclusivity(unchecked) private var byUser: [EffectivePermissions?] = []
    /// The indices of the non-nil elements of `byUser`.
    private var filled: [Int] = []
    /// By `LeaseShard` and lease, permissions that allow writing all of the lease's keys. After a
    /// change of users or roles, they are no longer identical to any in `byUser`.
    @exclusivity(unchecked) private var keyWriters: [[Int64: EffectivePermissions]] = []

    func keyWriter(of lease: Int64) -> EffectivePermissions? {
        keyWriters.isEmpty ? nil : keyWriters[LeaseShard.of(lease)][lease]
    }

    func setKeyWriter(_ permissions: EffectivePermissions, of lease: Int64) {
        if keyWriters.isEmpty { keyWriters = Array(repeating: [:], count: LeaseShard.count) }
        keyWriters[LeaseShard.of(lease)][lease] = permissions
    }

    /// Must be called when a lease gains a key, and when it ends.
    func forgetKeyWriter(of lease: Int64) {
        if !keyWriters.isEmpty { keyWriters[LeaseShard.of(lease)][lease] = nil }
    }

    /// Clears the cache in time proportional to the number of cached users, not of all users.
    func removeAll() {
        state = nil
        for index in filled { byUser[index] = nil }
        filled.removeAll()
    }

    /// Returns the permissions of a user whose credentials are valid. Authentication must be
    /// enabled.
    func permissions(
        of name: ArraySlice<UInt8>, authRevision: UInt64, in auth: Boxed<AuthState>
    ) throws(EtcdError) -> EffectivePermissions {
        let index = try auth.value.userIndex(name, authRevision: authRevision)
        if state !== auth {
            removeAll()
            state = auth
            byUser += repeatElement(nil, count: max(0, auth.value.users.items.count - byUser.count))
        }
        if let permissions = byUser[index] { return permissions }
        let permissions = EffectivePermissions(of: auth.value.users.items[index], in: auth.value)
        byUser[index] = permissions
        filled.append(index)
        return permissions
    }
}

extension Store {
    /// Returns the principal's permissions, or nil while authentication is disabled.
    @inline(__always)
    func permissions(of principal: Principal?) throws(EtcdError) -> EffectivePermissions? {
        guard isAuthEnabled else { return nil }
        guard let principal else { throw .userNameEmpty }
        return try permissionCache.permissions(
            of: principal.name[...], authRevision: principal.authRevision, in: authBox)
    }
}
