import KVCore

/// The import of an etcd backup, as `kvctl snapshot restore` and the fuzzer run it.
extension StoreImport {
    /// Loads keys and leases. The parameters are those of `EtcdBackup.visit`.
    package mutating func loadEtcdBackup(
        byteCount: Int, read: @escaping (Int, Int, inout [UInt8]) throws(EtcdBackupError) -> Void
    ) throws(EtcdBackupError) -> EtcdBackupSummary {
        try EtcdBackup.visit(byteCount: byteCount, read: read) {
            (item, offset) throws(EtcdBackupError) in
            do throws(RestorationError) {
                switch item {
                case .put(let pair): try put(pair)
                case .deletion(let key): delete(key)
                case .lease(let id, let seconds):
                    try add(LeaseInfo(id: id, grantedSeconds: seconds))
                }
            } catch {
                throw .damaged(offset: offset, reason: error.reason)
            }
        }
    }

    /// Adds users and roles, and detaches keys from missing leases. Returns the number of such
    /// keys.
    package mutating func finishEtcdBackup(
        _ summary: EtcdBackupSummary, includingUsers: Bool
    ) throws(RestorationError) -> Int {
        if includingUsers, !summary.users.isEmpty || !summary.roles.isEmpty {
            try add(users: summary.users, roles: summary.roles, isEnabled: summary.isAuthEnabled)
        }
        return detachOrphanedKeys()
    }
}
