import EtcdWire

// Removes a key's old values from the change history, for a secret that was stored by mistake.

extension Store {
    /// Whether every member can apply a purge.
    public var canPurge: Bool {
        versionRecord.clusterVersion >= ClusterVersionRecord.versionWithPurgeAndDocumentRules
    }

    /// Purges a key and its staged rollout value. Returns the number of values removed.
    mutating func applyPurge(_ request: PurgeRequest, _ permissions: EffectivePermissions?)
        throws(EtcdError) -> Int
    {
        guard canPurge else { throw .notCapable }
        try permissions?.checkRoot()
        guard !request.key.isEmpty else { throw .emptyKey }
        let key = [UInt8](request.key)
        let staged = ReservedKeys.newValues + request.key
        try checkNotPending(key)
        try checkNotPending(staged)
        return purge(key[...]) + purge(staged[...])
    }

    /// Fails if the key has an unconfirmed change, which holds the old value and would write it
    /// back on a revert.
    @inline(never)
    private func checkNotPending(_ key: [UInt8]) throws(EtcdError) {
        guard let lease = extensionState.wills.lease(ofChanged: key) else { return }
        throw .unconfirmedChangeExists(key: key, lease: lease)
    }

    private mutating func purge(_ key: ArraySlice<UInt8>) -> Int {
        let records = extensionState.history.records.removeAll(ofKey: key)
        let changes = records.map(ChangeRecord.init)
        var count = changes.count { !$0.isDeletion } + changes.count { $0.before != nil }
        // Without this trace, a rollback would conclude that the key had never existed.
        if let deletion = changes.first(where: \.isDeletion) {
            key.withUnsafeBytes { key in
                let revision = max(
                    extensionState.history.deletions.last(near: key), deletion.numbers.modRevision)
                extensionState.history.deletions.note(key, at: revision)
            }
        }
        // The record of the current value reveals nothing that a read does not, and names its
        // author.
        if let version = current(key), let newest = changes.first,
            newest.numbers.modRevision == version.modRevision
        {
            let content = ChangeRecord.Content(
                previousRevision: newest.previousRevision == 0 ? 0 : ChangeRecord.unknownRevision,
                before: nil, note: newest.note)
            extensionState.history.records.add(ChangeRecord.record(of: version, content))
            count -= 1
        }
        return count
    }
}
