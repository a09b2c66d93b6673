import DurableLog
import Replica

extension ServerConfiguration {
    /// The error for a first start whose settings name members that the restore did not. If they
    /// were restored in the same way, each would serve as a cluster of its own.
    func loneRestoreConflict(
        _ identity: DirectoryIdentity, on disk: inout some Disk
    ) throws(LogError) -> StartupError? {
        guard initialCluster.count > 1, try LoneRestore.awaitsFirstStart(identity, on: &disk)
        else { return nil }
        let list: [String] = initialCluster.flatMap { name, urls in urls.map { "\(name)=\($0)" } }
        return .settings(
            """
            \(dataDirectory) was restored without --initial-cluster, as a cluster of one member, but \
            the settings name \(initialCluster.count) members, and each would serve alone
            """,
            remedy: """
                to restore them as one cluster, move the directory away and restore again on each \
                with --initial-cluster \(list.joined(separator: ",")). To run this member alone, \
                remove the others from its initial-cluster setting
                """)
    }
}
