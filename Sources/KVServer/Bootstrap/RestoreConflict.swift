import DurableLog
import Replica

extension ServerConfiguration {
    /// The error for a first start with settings under which restored members cannot find each
    /// other. Each would serve as a cluster of its own.
    func restoreConflict(
        _ identity: DirectoryIdentity, _ restore: RestoreRecord?, on disk: inout some Disk
    ) throws(LogError) -> StartupError? {
        guard try StartRecord.load(from: &disk).startIDs.isEmpty else { return nil }
        if namesOtherMembers, try LoneRestore.marks(identity, on: &disk) {
            return .settings(
                """
                \(dataDirectory) was restored without --initial-cluster, as a cluster of one member, but \
                the settings name \(initialCluster.count) members, and each would serve alone
                """,
                remedy: """
                    \(restoreAgain). To run this member alone, remove the others from its \
                    initial-cluster setting
                    """)
        }
        guard let restore, restore.members.count > 1, let own = restore.own else { return nil }
        if own.name != name, restore.members.contains(where: { $0.name == name }) {
            return .settings(
                "\(dataDirectory) was restored for the member \(own.name), but this is \(name)",
                remedy: "move the directory away, and restore again with --name \(name)")
        }
        guard !own.urls.contains(where: mayAcceptPeers) else { return nil }
        return .settings(
            """
            \(dataDirectory) was restored with the peer URL \(own.urls.joined(separator: ",")), but this \
            member listens at \(listenPeers.map(\.description).joined(separator: ",")), so the other \
            members cannot reach it
            """,
            remedy: """
                \(restoreAgain). If the restored URL is right, correct listen-peer-urls, or behind a \
                proxy, initial-advertise-peer-urls
                """)
    }

    private var namesOtherMembers: Bool { initialCluster.count > 1 }

    private var restoreAgain: String {
        let list: [String] = initialCluster.flatMap { name, urls in urls.map { "\(name)=\($0)" } }
        return """
            to restore them as one cluster, move the directory away and restore again on each, with \
            --wait-for-majority and the same list of all current members
            """
                + (namesOtherMembers
                    ? ", such as --initial-cluster \(list.joined(separator: ","))" : "")
    }

    /// A machine has many names, so hosts are not compared. Without a member list, a port may be mapped.
    private func mayAcceptPeers(at url: String) -> Bool {
        guard let endpoint = try? Endpoint(url, flag: "") else { return true }
        let listed: [Endpoint] = initialCluster.flatMap(\.urls).compactMap {
            try? Endpoint($0, flag: "")
        }
        return (listenPeers + advertisePeers + listed).contains {
            $0.isSecure == endpoint.isSecure && ($0.port == endpoint.port || !namesOtherMembers)
        }
    }
}
