import MartletDurableLog
import MartletReplica

extension ServerConfiguration {
    /// The reason why an initialized directory must not start, because it would be a second cluster.
    func refusal(
        of identity: DirectoryIdentity, _ restore: RestoreRecord?, on disk: inout some Disk
    ) throws(LogError) -> StartupError? {
        if let marked = try SecondClusterMark.refusal(of: dataDirectory, on: &disk) {
            return marked
        }
        return try restoreConflict(identity, restore, on: &disk)
    }

    /// The error for a first start with settings under which restored members cannot find each
    /// other. Each would serve as a cluster of its own.
    private func restoreConflict(
        _ identity: DirectoryIdentity, _ restore: RestoreRecord?, on disk: inout some Disk
    ) throws(LogError) -> StartupError? {
        guard try StartRecord.load(from: &disk).startIDs.isEmpty else { return nil }
        if namesOtherMembers, try LoneRestore.read(for: identity, from: &disk) != nil {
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
        let advice: String = """
            to restore them as one cluster, move the directory away and restore again on each, with \
            the same list of the peer URLs at which all members listen now
            """
        // `initial-cluster` may predate a move or a migration to TLS.
        let listed: [String] = initialCluster.first { $0.name == name }?.urls ?? []
        guard namesOtherMembers, listed.contains(where: mayAcceptPeers) else { return advice }
        let list: [String] = initialCluster.flatMap { name, urls in urls.map { "\(name)=\($0)" } }
        return "\(advice), such as --initial-cluster \(list.joined(separator: ","))"
    }

    /// A machine has many names, so hosts are not compared. Without a member list, a port may be
    /// mapped. The URLs in `initial-cluster` are history, and prove nothing.
    private func mayAcceptPeers(at url: String) -> Bool {
        guard let endpoint = try? Endpoint(url, flag: "") else { return true }
        let hasPort: Bool = (listenPeers + advertisePeers).contains { $0.port == endpoint.port }
        let hasScheme: Bool = endpoint.isSecure ? mayAcceptTLSPeers : acceptsPlaintextPeers
        return hasScheme && (hasPort || !namesOtherMembers)
    }

    /// `initial-advertise-peer-urls` does not count, because a migration to TLS can leave it behind.
    private var acceptsPlaintextPeers: Bool { listenPeers.contains { !$0.isSecure } }

    /// With a certificate, every listener accepts TLS. A proxy can also terminate it.
    private var mayAcceptTLSPeers: Bool {
        tls.members != nil || advertisePeers.contains(where: \.isSecure)
    }
}
