import EtcdWire

/// Permissions for keys that a request affects without naming them: through a rollout, or through
/// the last will of a lease. They are needed in addition to the permissions for the named keys.
///
/// Apply checks them from cluster version 5 on. Before that, a member checks them before it
/// proposes.
extension Store {
    /// Whether the cluster version is high enough for apply to check indirect permissions.
    public var appliesIndirectPermissions: Bool {
        rules.version >= ClusterRules.versionWithIndirectPermissions
    }

    /// Checks a request that is about to become an entry. A malformed one is rejected elsewhere.
    public func checkIndirect(
        _ kind: EntryKind, _ body: ArraySlice<UInt8>, by principal: Principal?
    ) throws(EtcdError) {
        guard let rights = try self.rights(of: principal), !rights.isRoot else { return }
        switch kind {
        case .put:
            if let request = try? PutRequest(decoding: body) { try checkIndirect(request, rights) }
        case .deleteRange:
            if let request = try? DeleteRangeRequest(decoding: body) {
                try checkIndirect(request, rights)
            }
        case .txn:
            if let request = try? TxnRequest(decoding: body) { try checkIndirect(request, rights) }
        case .provisional, .will:
            if let request = try? LeaseTransaction(decoding: body) {
                try checkIndirect(request, rights)
            }
        case .leaseRevoke:
            if let request = try? LeaseRevokeRequest(decoding: body) {
                try checkIndirect(lease: request.id, rights)
            }
        case .noop, .compact, .leaseGrant, .leaseCheckpoint, .leaseExpiry, .alarm, .auth,
            .memberAttributes, .clusterVersion, .configuration, .memberReport, .forget, .purge:
            break
        }
    }

    @inline(__always)
    func checkIndirect(_ request: PutRequest, _ rights: Rights) throws(EtcdError) {
        if request.key.isReservedKey {
            try require(rollouts(rights).allow(request, isDeferred: false))
        }
        if request.lease != 0 { try checkAttachment(to: request.lease, rights) }
    }

    func checkIndirect(_ request: DeleteRangeRequest, _ rights: Rights) throws(EtcdError) {
        try require(rollouts(rights).allow(request))
    }

    func checkIndirect(
        _ request: TxnRequest, _ rights: Rights, isDeferred: Bool = false
    ) throws(EtcdError) {
        guard !rights.isRoot else { return }
        try require(rollouts(rights).allow(request, isDeferred: isDeferred))
        try request.forEachWrite { write throws(EtcdError) in
            if case .put(let put) = write, put.lease != 0 {
                try checkAttachment(to: put.lease, rights)
            }
        }
    }

    func checkIndirect(_ request: LeaseTransaction, _ rights: Rights) throws(EtcdError) {
        guard let transaction = request.transaction else {
            return try checkRollouts(inWillOf: request.lease, rights)
        }
        try checkIndirect(transaction, rights, isDeferred: true)
        try checkIndirect(lease: request.lease, rights)
    }

    /// Checks the indirect permissions for revoking or renewing a lease.
    func checkIndirect(lease: Int64, _ rights: Rights) throws(EtcdError) {
        guard !rights.isRoot else { return }
        try checkRolloutKeys(ofLease: lease, rollouts(rights).allowChange)
        try checkRollouts(inWillOf: lease, rights)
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
    private func checkAttachment(to lease: Int64, _ rights: Rights) throws(EtcdError) {
        try check(rights, will: lease)
        try checkIndirect(lease: lease, rights)
    }

    private func checkRollouts(inWillOf lease: Int64, _ rights: Rights) throws(EtcdError) {
        guard let will = memory.wills[lease] else { return }
        let rollouts = rollouts(rights)
        for change in will.changes {
            try require(rollouts.allowChange(of: KeyRange(key: change.key[...], rangeEnd: [])))
        }
        if let bytes = will.transaction, let transaction = try? TxnRequest(decoding: bytes[...]) {
            try require(rollouts.allow(transaction, isDeferred: true))
        }
    }

    private func rollouts(_ rights: Rights) -> RolloutPermissions {
        RolloutPermissions(rights: rights, reader: reader)
    }

    private func require(_ isAllowed: Bool) throws(EtcdError) {
        guard isAllowed else { throw .permissionDenied }
    }
}
