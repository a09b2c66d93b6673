import EtcdWire

/// Permissions for keys that a request affects without naming them: through a rollout, or through
/// the last will of a lease. They are needed in addition to the permissions for the named keys.
///
/// Apply checks them from cluster version 5 on. Before that, a member checks them before it
/// proposes.
extension Store {
    /// Whether the cluster version is high enough for apply to check indirect permissions.
    public var appliesIndirectPermissions: Bool {
        versionRecord.clusterVersion >= ClusterVersionRecord.versionWithIndirectPermissions
    }

    /// Checks a request that is about to become an entry. A malformed one is rejected elsewhere.
    public func checkIndirect(
        _ kind: EntryKind, _ body: ArraySlice<UInt8>, by principal: Principal?
    ) throws(EtcdError) {
        guard let permissions = try self.permissions(of: principal), !permissions.isRoot else {
            return
        }
        switch kind {
        case .put:
            if let request = try? PutRequest(decoding: body) {
                try checkIndirect(request, permissions)
            }
        case .deleteRange:
            if let request = try? DeleteRangeRequest(decoding: body) {
                try checkIndirect(request, permissions)
            }
        case .txn:
            if let request = try? TxnRequest(decoding: body) {
                try checkIndirect(request, permissions)
            }
        case .confirmedCommit, .will:
            if let request = try? LeaseTransaction(decoding: body) {
                try checkIndirect(request, permissions)
            }
        case .leaseRevoke:
            if let request = try? LeaseRevokeRequest(decoding: body) {
                try checkIndirect(lease: request.id, permissions)
            }
        case .noop, .compact, .leaseGrant, .leaseCheckpoint, .leaseExpiry, .alarm, .auth,
            .memberAttributes, .clusterVersion, .configuration, .memberReport, .historyExpiry,
            .purge:
            break
        }
    }

    @inline(__always)
    func checkIndirect(_ request: PutRequest, _ permissions: EffectivePermissions) throws(EtcdError)
    {
        if request.key.isReservedKey {
            try require(rollouts(permissions).allow(request, isDeferred: false))
        }
        if request.lease != 0 { try checkAttachment(to: request.lease, permissions) }
    }

    func checkIndirect(_ request: DeleteRangeRequest, _ permissions: EffectivePermissions)
        throws(EtcdError)
    {
        try require(rollouts(permissions).allow(request))
    }

    func checkIndirect(
        _ request: TxnRequest, _ permissions: EffectivePermissions, isDeferred: Bool = false
    ) throws(EtcdError) {
        guard !permissions.isRoot else { return }
        try require(rollouts(permissions).allow(request, isDeferred: isDeferred))
        try request.forEachWrite { write throws(EtcdError) in
            if case .put(let put) = write, put.lease != 0 {
                try checkAttachment(to: put.lease, permissions)
            }
        }
    }

    func checkIndirect(_ request: LeaseTransaction, _ permissions: EffectivePermissions)
        throws(EtcdError)
    {
        guard let transaction = request.transaction else {
            return try checkRollouts(inWillOf: request.lease, permissions)
        }
        try checkIndirect(transaction, permissions, isDeferred: true)
        try checkIndirect(lease: request.lease, permissions)
    }

    /// Checks the indirect permissions for revoking or renewing a lease.
    func checkIndirect(lease: Int64, _ permissions: EffectivePermissions) throws(EtcdError) {
        guard !permissions.isRoot else { return }
        try checkRolloutKeys(ofLease: lease, rollouts(permissions).allowChange)
        try checkRollouts(inWillOf: lease, permissions)
    }

    func checkRolloutKeys(ofLease lease: Int64, _ allow: (KeyRange) -> Bool) throws(EtcdError) {
        var isAllowed = true
        leasedKeys.reader.scan(lead: lease, Self.rolloutKeys) {
            isAllowed = allow(KeyRange(key: KeyVersion($0).key[...], rangeEnd: []))
            return isAllowed
        }
        try require(isAllowed)
    }

    private static let rolloutKeys = KeyRange(prefix: ReservedKeys.rollouts[...])

    /// Attaching a key restricts which users may revoke the lease, so it needs the permissions to
    /// revoke it.
    private func checkAttachment(to lease: Int64, _ permissions: EffectivePermissions)
        throws(EtcdError)
    {
        try check(permissions, will: lease)
        try checkIndirect(lease: lease, permissions)
    }

    private func checkRollouts(inWillOf lease: Int64, _ permissions: EffectivePermissions)
        throws(EtcdError)
    {
        guard let will = extensionState.wills[lease] else { return }
        let rollouts = rollouts(permissions)
        for change in will.changes {
            try require(rollouts.allowChange(of: KeyRange(key: change.key[...], rangeEnd: [])))
        }
        if let bytes = will.transaction, let transaction = try? TxnRequest(decoding: bytes[...]) {
            try require(rollouts.allow(transaction, isDeferred: true))
        }
    }

    private func rollouts(_ permissions: EffectivePermissions) -> RolloutPermissions {
        RolloutPermissions(permissions: permissions, reader: reader)
    }

    private func require(_ isAllowed: Bool) throws(EtcdError) {
        guard isAllowed else { throw .permissionDenied }
    }
}
