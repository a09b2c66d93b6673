import EtcdWire

/// The additional permission for a subscriber's status; see `StatusKey`. A status
/// passes or fails the canaries of its range, so its writer must be allowed to read that range.
///
/// A member checks this before it proposes, because stored entries without the permission must
/// still replay.
extension Store {
    /// Checks a request that is about to become an entry. A malformed one is rejected elsewhere.
    public func checkStatusWrites(
        _ kind: EntryKind, _ body: ArraySlice<UInt8>, by principal: Principal?
    ) throws(EtcdError) {
        guard let permissions = try self.permissions(of: principal), permissions.writesStatuses
        else {
            return
        }
        try Self.transaction(kind, body)?.forEachWrite { write throws(EtcdError) in
            guard case .put(let put) = write, let status = StatusKey(put.key) else { return }
            let ranges: [ArraySlice<UInt8>] = [status.label, status.labelWithoutReader]
            guard ranges.contains(where: { permissions.allow(.read, key: $0.isEmpty ? [0] : $0) })
            else { throw .permissionDenied }
        }
    }

    private static func transaction(_ kind: EntryKind, _ body: ArraySlice<UInt8>) -> TxnRequest? {
        switch kind {
        case .put: (try? PutRequest(decoding: body)).map(TxnRequest.init)
        case .txn: try? TxnRequest(decoding: body)
        case .confirmedCommit, .will: (try? LeaseTransaction(decoding: body))?.transaction
        case .noop, .deleteRange, .compact, .leaseGrant, .leaseRevoke, .leaseCheckpoint,
            .leaseExpiry,
            .alarm, .auth, .memberAttributes, .clusterVersion, .configuration, .memberReport,
            .historyExpiry, .purge:
            nil
        }
    }
}
