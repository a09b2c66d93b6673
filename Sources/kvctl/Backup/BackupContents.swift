import KVCore
import MartletClientCommand
import MartletFileAccess

/// Verifies a backup and loads it into memory, for an export or an import.
enum BackupContents {
    /// Returns nil unless `source` is a directory.
    ///
    /// - Parameter action: the verb for what the command does with it.
    static func ofStoppedMember(_ source: String, action: String) throws -> StoreView? {
        guard source != FileDestination.dash, StoppedMember.status(source) != nil else {
            return nil
        }
        var progress = ProgressLine()
        defer { progress.finish() }
        progress.show("reading \(source)")
        var clusterID: UInt64 = 0
        var store: Store = try StoppedMember.wholeState(in: source, clusterID: &clusterID)
        progress.finish()
        Output.note(StoppedMember.logEnd(of: store, in: source, action: action))
        return store.takeView()
    }

    /// Of a snapshot of etcd, the view has only the keys and leases.
    static func of(_ snapshot: SnapshotFile) throws -> StoreView {
        var progress = ProgressLine()
        defer { progress.finish() }
        progress.show("reading \(snapshot.name)")
        try snapshot.checkHash()
        switch snapshot.writer {
        case .martlet(let clusterID):
            var store: Store = try snapshot.loadStore(clusterID: clusterID) { byteCount in
                progress.show("\(byteCount >> 20) of \(snapshot.contentByteCount >> 20) MiB read")
            }
            return store.takeView()
        case .etcd:
            guard snapshot.hasHash else {
                throw CommandFailure(
                    """
                    \(snapshot.name) has no trailing SHA-256, so it is truncated or was copied from a \
                    data directory; use a file from `etcdctl snapshot save`
                    """)
            }
            var store = StoreImport()
            _ = try snapshot.importStore(into: &store)
            return store.takeView()
        }
    }
}
