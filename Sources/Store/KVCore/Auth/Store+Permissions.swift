import EtcdWire

/// Permission checks against the current state, for requests that have no log entry. Entries are
/// checked when they are applied.
extension Store {
    /// Fails unless the request has valid credentials, or authentication is disabled.
    public func checkUser(_ principal: Principal?) throws(EtcdError) {
        guard isAuthEnabled else { return }
        _ = try self.permissions(of: principal)
    }

    /// Fails unless the user has the role `root`.
    public func checkRoot(_ principal: Principal?) throws(EtcdError) {
        guard isAuthEnabled else { return }
        try self.permissions(of: principal)?.checkRoot()
    }

    /// Fails unless the user may read the whole requested range.
    public func check(_ request: RangeRequest, by principal: Principal?) throws(EtcdError) {
        guard isAuthEnabled else { return }
        let permissions: EffectivePermissions? = try self.permissions(of: principal)
        if request.key.isReservedKey, request.keys.holdsOnlySecretMarks { return }
        try permissions?.check(request)
    }

    /// Returns whether the user may read the whole requested range.
    public func allows(_ request: RangeRequest, to principal: Principal?) -> Bool {
        guard isAuthEnabled else { return true }
        do throws(EtcdError) { try check(request, by: principal) } catch { return false }
        return true
    }

    /// Returns whether the user has the permissions for both branches of a transaction.
    public func allows(_ request: TxnRequest, to principal: Principal?) -> Bool {
        guard isAuthEnabled else { return true }
        do throws(EtcdError) { try check(request, by: principal) } catch { return false }
        return true
    }

    /// Fails unless the user may read the whole watched range.
    public func check(_ request: WatchCreateRequest, by principal: Principal?) throws(EtcdError) {
        guard isAuthEnabled else { return }
        try check(request.range, by: principal)
    }

    /// Fails unless the user may read all keys whose change history is requested.
    public func check(_ request: HistoryRequest, by principal: Principal?) throws(EtcdError) {
        guard isAuthEnabled else { return }
        try check(KeyRange(key: request.key, rangeEnd: request.rangeEnd), by: principal)
    }

    /// Returns the filter for the reserved keys to omit from an authorized read, if any.
    func filter(
        _ range: @autoclosure () -> KeyRange, for principal: Principal?
    ) throws(EtcdError) -> ReservedKeyFilter? {
        isAuthEnabled ? ReservedKeyFilter(try self.permissions(of: principal), range()) : nil
    }

    func check(_ range: KeyRange, by principal: Principal?) throws(EtcdError) {
        guard let permissions = try self.permissions(of: principal),
            !permissions.allow(.read, range), !range.holdsOnlySecretMarks
        else {
            return
        }
        throw .permissionDenied
    }

    /// Fails unless the user has the permissions for both branches of a transaction.
    public func check(_ request: TxnRequest, by principal: Principal?) throws(EtcdError) {
        guard isAuthEnabled, let permissions = try self.permissions(of: principal) else { return }
        try permissions.check(request, in: leasedKeys.reader)
        try checkIndirect(request, permissions)
    }

    /// Fails unless the user has this access to all keys of a lease.
    public func check(
        _ access: Permission.Access, lease id: Int64, by principal: Principal?
    ) throws(EtcdError) {
        guard isAuthEnabled, let permissions = try self.permissions(of: principal) else { return }
        try permissions.check(access, lease: id, in: leasedKeys.reader)
        try checkRolloutKeys(ofLease: id) { permissions.allow(access, stagedIn: $0) }
    }

    /// Fails unless the user may renew a lease, which needs write permission for its keys and for
    /// everything that its last will writes.
    public func checkRenewal(of lease: Int64, by principal: Principal?) throws(EtcdError) {
        guard isAuthEnabled, let permissions = try self.permissions(of: principal) else { return }
        let hasWill: Bool = extensionState.wills[lease] != nil
        if !hasWill, permissionCache.keyWriter(of: lease) === permissions { return }
        try permissions.check(.write, lease: lease, in: leasedKeys.reader)
        try check(permissions, will: lease)
        try checkIndirect(lease: lease, permissions)
        // The permissions for a rollout's key depend on other keys.
        let hasRolloutKey: Bool = (try? checkRolloutKeys(ofLease: lease) { _ in false }) == nil
        if !hasRolloutKey, leases[lease] != nil {
            permissionCache.setKeyWriter(permissions, of: lease)
        }
    }

    /// Fails unless the user is root or the user being queried.
    public func checkQuery(aboutUser name: [UInt8], by principal: Principal?) throws(EtcdError) {
        guard isAuthEnabled, let permissions = try self.permissions(of: principal),
            permissions.name != name
        else {
            return
        }
        try permissions.checkRoot()
    }

    /// Fails unless the user is root or has the role being queried.
    public func checkQuery(aboutRole name: [UInt8], by principal: Principal?) throws(EtcdError) {
        guard isAuthEnabled, let permissions = try self.permissions(of: principal),
            !permissions.has(role: name)
        else { return }
        try permissions.checkRoot()
    }
}
