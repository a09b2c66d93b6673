import EtcdWire

/// The permissions that each request needs; `Store+IndirectPermissions` adds to them. Entries are
/// checked when they are applied, and reads when they are served. The parameter `keys` is the index
/// of all keys that are attached to leases.
extension EffectivePermissions {
    private func check(
        _ access: Permission.Access, _ key: ArraySlice<UInt8>, _ rangeEnd: ArraySlice<UInt8> = []
    ) throws(EtcdError) {
        let isAllowed =
            rangeEnd.isEmpty
            ? allow(access, key: key) : allow(access, KeyRange(key: key, rangeEnd: rangeEnd))
        guard isAllowed else { throw .permissionDenied }
    }

    func check(_ request: RangeRequest) throws(EtcdError) {
        try check(.read, request.key, request.rangeEnd)
    }

    func check(_ request: DeleteRangeRequest) throws(EtcdError) {
        try check(.write, request.key, request.rangeEnd)
        if request.prevKV { try check(.read, request.key, request.rangeEnd) }
    }

    /// Attaching a key to a lease needs write permission for all of the lease's keys, as revoking
    /// it does. Otherwise a user could attach a key that prevents others from revoking their lease,
    /// or gain influence over when their keys expire.
    func check(_ request: PutRequest, in keys: TreeView<LeaseOrder>) throws(EtcdError) {
        try checkKey(of: request)
        if request.lease != 0 { try check(.write, lease: request.lease, in: keys) }
    }

    /// Checks the permissions of a put without a lease.
    func checkKey(of request: PutRequest) throws(EtcdError) {
        guard allow(.write, key: request.key), !request.prevKV || allow(.read, key: request.key)
        else { throw .permissionDenied }
    }

    /// Checks the comparisons and both branches, because even the choice of branch reveals
    /// information.
    func check(_ request: TxnRequest, in keys: TreeView<LeaseOrder>) throws(EtcdError) {
        for compare in request.compare { try check(.read, compare.key, compare.rangeEnd) }
        for operation in request.success { try check(operation, in: keys) }
        for operation in request.failure { try check(operation, in: keys) }
    }

    private func check(
        _ operation: RequestOperation, in keys: TreeView<LeaseOrder>
    ) throws(EtcdError) {
        switch operation {
        case .empty: break
        case .range(let request): try check(request)
        case .put(let request): try check(request, in: keys)
        case .deleteRange(let request): try check(request)
        case .txn(let request): try check(request, in: keys)
        }
    }

    /// Checks that the user has this access to all keys of a lease, which may have none.
    func check(
        _ access: Permission.Access, lease id: Int64, in keys: TreeView<LeaseOrder>
    ) throws(EtcdError) {
        guard allow(access, keysOfLease: id, in: keys) else {
            throw .permissionDenied
        }
    }

    /// Compaction discards the past revisions of all keys, so it needs write permission for all
    /// keys.
    func checkCompaction() throws(EtcdError) {
        guard allow(.write, .everything) else { throw .permissionDenied }
    }

    func checkRoot() throws(EtcdError) {
        guard isRoot else { throw .permissionDenied }
    }
}
