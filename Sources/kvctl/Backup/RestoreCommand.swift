import ArgumentParser
import Crypto
import Glibc
import KVCore
import MartletClientCommand
import MartletFileAccess
import MartletJSONCoding
import MartletReplica
import MartletSettings

extension SnapshotCommand {
    /// `kvctl snapshot restore`.
    ///
    /// It contacts no server, and writes what the members need to coordinate into the new data
    /// directory. The result is a new cluster, so surviving members of the old one cannot mix their
    /// log into it. The directory identifies the source, so that members can detect that they were
    /// restored from different data. The revision is raised, because clients may have seen later
    /// revisions than the backup has. With `--fence`, the directory also lists the old members,
    /// which the new cluster tells to stop serving; otherwise both clusters could accept writes.
    struct Restore: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore",
            abstract: "Create a data directory from a snapshot or a surviving member.",
            discussion: """
                SOURCE is a snapshot of Martlet or of etcd 3.4 to 3.7 (`snapshot save`) or, after \
                quorum loss, the data directory of a stopped member. It is not modified. With -, a \
                snapshot is read from standard input, through a temporary copy in $TMPDIR.

                The result is a new cluster. Either restore the same SOURCE on every member, with the \
                same --initial-cluster, or restore on one and start the others with empty data \
                directories and --initial-cluster-state existing. It serves once a majority \
                has joined. If SOURCE has members at other addresses, choose --fence or --no-fence.

                  kvctl snapshot restore backup.snap --name n1 --data-dir /var/lib/martlet \\
                    --initial-cluster n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380

                Keys keep their revisions and versions, and leases restart with their full TTL. The \
                store revision is bumped, and all earlier revisions are marked compacted.
                """)

        @Argument(
            help: "A snapshot, - for standard input, or a stopped member's data directory.",
            completion: .file())
        var source: String

        @Option(help: "The data directory to create. (default: ./NAME.martlet)")
        var dataDir: String?

        @Option(help: "This member's name, as in --initial-cluster.")
        var name = "default"

        @Option(help: "All members as comma-separated NAME=URL pairs. (default: only this member)")
        var initialCluster: String?

        @Option(
            help: "This member's advertised peer URLs. (default: as in --initial-cluster)")
        var initialAdvertisePeerUrls: String?

        @Option(help: "Accepted for etcdutl compatibility; restored clusters get random IDs.")
        var initialClusterToken: String?

        @Flag(
            inversion: .prefixedNo,
            help: """
                Whether to serve no clients until a majority of --initial-cluster has joined. \
                Otherwise, members that cannot reach each other each accept writes. (default: yes)
                """)
        var waitForMajority: Bool?

        @Flag var fenceChoice: FenceChoice?

        @Flag(help: "Accept an etcd database whose SHA-256 is missing or wrong.")
        var skipHashCheck = false

        @Flag(help: "Omit users and roles, giving every client full access.")
        var withoutUsers = false

        @Option(
            help: ArgumentHelp(
                """
                Add exactly this to the revision. Clients with 32-bit revisions need it. \
                (default: up to a revision that follows the current time)
                """, valueName: "n"))
        var bumpRevision: UInt64?

        @Flag(
            help: "Accepted for etcdutl compatibility; old revisions are always marked compacted.")
        var markCompacted = false

        @OptionGroup var identity: IdentityOption

        @OptionGroup var globals: GlobalOptions

        func run() throws {
            let members = try InitialMembers(
                name: name, cluster: initialCluster, ownURLs: initialAdvertisePeerUrls)
            let path = dataDir ?? "\(name).martlet"
            try FileIO.checkDirectoryName(path)
            try NewDirectory.check(path)
            var progress = ProgressLine()
            defer { progress.finish() }
            progress.show("reading \(source)")
            let content: Content = try readSource(members)
            try checkFenceIsChosen(for: content.cluster?.members ?? [], members)
            let record = members.restoreRecord(
                source: content.id + (withoutUsers ? " without users" : ""),
                waitsForMajority: waitForMajority ?? true)
            let fencing: FencingPlan? = (fenceChoice == .fence ? content.cluster : nil).map {
                FencingPlan(
                    sourceClusterID: $0.id, members: $0.members, restored: members.identity,
                    restore: record)
            }
            progress.show("writing \(path)")
            // An empty list counts as omitted, because it usually comes from an unset shell
            // variable.
            let isListOmitted: Bool = SettingText.list(initialCluster ?? "").isEmpty
            let origin = RestoreOrigin(
                clusterID: members.identity.clusterID, source: content.cluster?.id,
                restoredAtMicroseconds: TimeText.now * 1_000)
            try NewDirectory.create(
                path, members.identity, content.state, record, origin: origin, fencing: fencing,
                lone: isListOmitted ? LoneRestore(members.identity) : nil)
            progress.finish()
            let report = RestoreReport(
                source: source, directory: path, members: members, oldRevision: content.revision,
                state: content.state, fencing: fencing)
            Output.write(globals.printer.restored(report))
            if let fencing { Self.warn(of: fencing, in: path) }
            let sourceSize: Int = content.cluster?.members.count ?? 0
            if isListOmitted, waitForMajority == true || sourceSize > 1 {
                Output.note(
                    """
                    kvctl: warning: without --initial-cluster, this is a cluster of one member, which \
                    will not start if its settings name others. To restore several members, delete \
                    \(path.shellQuoted) and list them all in --initial-cluster.
                    """)
            }
            guard members.all.count > 1, globals.writeOut != .json else { return }
            Output.note(
                """
                # A member with a configuration file ignores variables. Set initial-cluster and \
                initial-cluster-state in the file instead.
                """)
        }

        /// Neither default is safe for a member that may still run at another address: it could serve
        /// beside this cluster, and a fence from a rehearsal would stop production.
        private func checkFenceIsChosen(for old: [ClusterMember], _ members: InitialMembers)
            throws(CommandFailure)
        {
            let omitted: [ClusterMember] = old.filter { !members.includes(anyOf: $0.peerURLs) }
            guard fenceChoice == nil, !omitted.isEmpty else { return }
            let list: String = omitted.map { Printer.member($0.name, at: $0.peerURLs) }
                .joined(separator: ", ")
            throw CommandFailure(
                lines: [
                    "nothing was restored, because the new cluster leaves out \(list); add one of:"
                ]
                    + FenceChoice.allCases.map { "  --\($0.rawValue): \($0.explanation)" },
                status: ExitStatus.usage)
        }

        private static func warn(of plan: FencingPlan, in path: String) {
            Output.note(
                """
                kvctl: warning: once started, this member stops \(plan.targetList), and any members \
                added since, even if they are serving clients. For a test or a copy, delete \
                \(path.shellQuoted) and restore with --no-fence.
                """)
        }

        private struct Content {
            /// Identifies the source's data.
            let id: String
            /// The source's newest revision.
            let revision: Int64
            /// Nil for a snapshot of etcd.
            let cluster: (id: UInt64, members: [ClusterMember])?
            let state: RestoredState
        }

        private func readSource(_ members: InitialMembers) throws -> Content {
            do {
                if source != FileDestination.dash, StoppedMember.status(source) != nil {
                    var clusterID: UInt64 = 0
                    let store: Store = try StoppedMember.wholeState(
                        in: source, clusterID: &clusterID)
                    Output.note(StoppedMember.logEnd(of: store, in: source, action: "restore"))
                    return try content(
                        of: store, clusterID: clusterID, members)
                }
                let file = try SnapshotFile(source, identity)
                if !skipHashCheck { try file.checkHash() }
                switch file.writer {
                case .martlet(let clusterID):
                    return try content(
                        of: try file.loadStore(clusterID: clusterID), clusterID: clusterID, members)
                case .etcd:
                    guard fenceChoice != .fence else {
                        throw CommandFailure.usage(
                            """
                            --fence cannot fence etcd, which wrote \(source); omit the flag, and stop \
                            etcd's members yourself
                            """)
                    }
                    let (revision, state) = try importEtcd(file, members)
                    return Content(
                        id: try Self.sourceID(of: file), revision: revision, cluster: nil,
                        state: state)
                }
            } catch let error as RestorationError {
                throw CommandFailure("cannot restore \(source): \(error.reason)")
            }
        }

        private func content(
            of store: consuming Store, clusterID: UInt64, _ members: InitialMembers
        ) throws -> Content {
            let bump: UInt64 = bump(from: store.revision)
            if withoutUsers { store.removeUsers() }
            let id: String = Self.sourceID(of: store)
            let revision: Int64 = store.revision
            let sourceMembers: [ClusterMember] = store.members
            return Content(
                id: id, revision: revision, cluster: (clusterID, sourceMembers),
                state: try store.restored(
                    bumpingRevisionBy: bump, membership: members.record,
                    tokenSecret: Self.tokenSecret, minimumAuthRevision: Self.authRevision))
        }

        private func bump(from revision: Int64) -> UInt64 {
            bumpRevision ?? RevisionBump.standard(sourceRevision: revision, now: TimeText.now)
        }

        /// It follows the time too, whatever `--bump-revision` is, because only tokens hold it.
        private static var authRevision: UInt64 {
            RevisionBump.standard(sourceRevision: 0, now: TimeText.now)
        }

        /// Survivors whose logs end at the same entry are the same source.
        private static func sourceID(of store: borrowing Store) -> String {
            let numbers = [store.appliedTerm, store.appliedIndex, store.stateHash]
            return "martlet " + numbers.map { String($0) }.joined(separator: " ")
        }

        private static func sourceID(of file: SnapshotFile) throws -> String {
            var hash = SHA256()
            try file.input.forEachPiece(of: file.contentByteCount) { hash.update(data: $0) }
            return "etcd " + hash.finalize().map { String($0) }.joined(separator: " ")
        }

        private static var tokenSecret: [UInt8] {
            var generator = SystemRandomNumberGenerator()
            return (0..<AuthState.tokenSecretBytes).map { _ in generator.next() }
        }

        private func importEtcd(
            _ file: SnapshotFile, _ members: InitialMembers
        ) throws -> (Int64, RestoredState) {
            guard file.hasHash || skipHashCheck else {
                throw CommandFailure(
                    """
                    \(source) has no trailing SHA-256, so it is truncated or was copied from a data \
                    directory; in the latter case, add --skip-hash-check
                    """)
            }
            var store = StoreImport()
            let summary = try file.importStore(into: &store)
            if withoutUsers, !summary.users.isEmpty || !summary.roles.isEmpty {
                Output.note(
                    """
                    \(summary.users.count) users and \(summary.roles.count) roles were omitted: \
                    every client has full access
                    """)
            }
            let strays = try store.finishEtcdBackup(summary, includingUsers: !withoutUsers)
            if strays > 0 {
                Output.note(
                    "\(strays) keys referred to a missing lease, and were restored without one")
            }
            return (
                summary.revision,
                try store.restored(
                    from: summary.revision,
                    bumpingRevisionBy: bump(from: summary.revision),
                    membership: members.record,
                    tokenSecret: Self.tokenSecret, minimumAuthRevision: Self.authRevision)
            )
        }
    }
}
