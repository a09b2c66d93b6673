import ArgumentParser
import EtcdBackup
import Glibc
import KVClient
import MartletClientCommand
import MartletFileAccess
import MartletJSONCoding

/// `kvctl snapshot …`.
struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot", abstract: "Back up and restore the store.",
        subcommands: [Save.self, Status.self, Restore.self, Export.self])

    /// Opens the destination of a snapshot.
    static func openOutput(_ path: String) throws -> OutputFile {
        let file = try OutputFile(path, isPrivate: true)
        guard !file.isTerminal else {
            throw CommandFailure.usage(
                "cannot write a snapshot to a terminal; redirect the output, or name a file")
        }
        return file
    }

    /// Downloads a snapshot from one endpoint, and shows the progress. The member does not count it
    /// as a backup until `confirm`.
    static func download(
        from index: Int, _ client: KVClient, to write: ([UInt8]) throws -> Void
    ) async throws {
        var progress = ProgressLine()
        defer { progress.finish() }
        // This takes seconds if the member is writing one of its own snapshots.
        progress.show("waiting for \(client.endpoints[index]) to start the snapshot")
        var byteCount = 0
        _ = try await client.snapshot(at: index) { bytes in
            try write(bytes)
            byteCount += bytes.count
            progress.show("\(byteCount >> 20) MiB received")
        }
    }

    /// Tells the member that its snapshot is verified and on disk. The backup is good either way.
    static func confirm(to index: Int, _ client: KVClient) async {
        do throws(KVClientError) {
            _ = try await client.status(at: index, request: BackupConfirmation.markedRequest)
        } catch {
            Output.printError(
                "warning: the backup is saved, but the member's metrics may not count it: \(error)")
        }
    }

    struct Save: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "save", abstract: "Download a snapshot.",
            discussion: """
                Downloads from the first of --endpoints that a quorum confirms to have every \
                acknowledged write. With --no-require-quorum, it falls back to the one that has the most. \
                Fenced members, and restored members that reject clients, are skipped. The file \
                gets its final name only after it is complete, verified and synced.

                FILE can be - for standard output, or a pipe. The reader then gets the bytes as they \
                arrive, so check the exit code, with `set -o pipefail` in a shell. Such a stream does \
                not count for the alert MartletBackupMissing.

                With --dir, the name is martlet-TIME-STORE-rREVISION.snap. Members that start empty, and \
                a restored cluster, are another store. \
                --keep removes older backups of the same store after the new one has been read \
                back and verified. It leaves all other files alone. Nor does FILE replace the backup of another store.

                With --encrypt-to, the program age encrypts the download as it arrives, and names in \
                --dir end in .age. Commands that read such a backup take --identity.
                """)

        @Argument(help: "The destination file, or - for standard output.", completion: .file())
        var file: String?

        @Option(
            name: .customLong("dir"),
            help: ArgumentHelp(
                "Write a dated backup into this directory instead of FILE.", valueName: "directory"),
            completion: .directory)
        var directory: String?

        @Option(
            parsing: .unconditional,
            help: ArgumentHelp(
                "With --dir, keep only the newest N backups (default: all).", valueName: "n"))
        var keep: String?

        @OptionGroup var encryption: BackupEncryption

        @OptionGroup var choice: SnapshotSource.Options

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            switch (file, directory) {
            case (let file?, nil) where keep == nil:
                try await save(to: file)
            case (nil, _?) where choice.acceptsUnconfirmed:
                let flag: String = choice.allowFenced ? "--allow-fenced" : "--no-require-quorum"
                throw CommandFailure.usage(
                    "\(flag) would displace current backups in --dir; save to FILE instead")
            case (nil, let directory?) where !directory.isEmpty:
                try await backUp(into: directory, keeping: try keepCount())
            case (_?, nil):
                throw CommandFailure.usage(
                    "--keep applies only to dated backups; replace FILE with --dir DIRECTORY")
            case (_?, _?):
                throw CommandFailure.usage(
                    "FILE and --dir are mutually exclusive; pass one of them")
            case (nil, _):
                throw CommandFailure.usage(
                    "the destination is missing; pass FILE, or --dir DIRECTORY for a dated backup")
            }
        }

        private func keepCount() throws(CommandFailure) -> Int? {
            guard let keep else { return nil }
            guard let count = Int(keep), count >= 1 else {
                throw CommandFailure.usage(
                    """
                    --keep "\(keep)" is not a number of backups; pass an integer from 1, such \
                    as --keep 7, or omit --keep to keep all
                    """)
            }
            return count
        }

        private func save(to path: String) async throws {
            let client = try globals.makeClient()
            var file: OutputFile = try SnapshotCommand.openOutput(path)
            var replacesEncrypted: Bool = false
            if case .file = file.destination {
                replacesEncrypted = (try? InputFile(path)).map(Age.isEncrypted) == true
            }
            guard encryption.isEnabled || !(replacesEncrypted || path.hasSuffix(Age.suffix)) else {
                throw CommandFailure.usage(
                    "\(path) would not be encrypted; add --encrypt-to RECIPIENT, or name another FILE"
                )
            }
            if replacesEncrypted { try await Self.checkHasEarlierBackup(path, client) }
            var isUsed: Bool = false
            var start: [UInt8] = []
            let source = SnapshotSource(client: client, options: choice)
            let member = try await source.first(canRetry: { !file.hasStreamed }) { member in
                if isUsed, case .file = file.destination {
                    file = try OutputFile(path, isPrivate: true)
                }
                isUsed = true
                start = []
                let download: BackupEncryption.Download = { write in
                    try await Self.download(from: member.index, client) { bytes in
                        if start.count < SnapshotLineage.maxBytes { start += bytes }
                        try write(bytes)
                    }
                }
                if encryption.isEnabled {
                    try await encryption.encrypt(to: file.lendDescriptor, download)
                } else {
                    try await download(file.write)
                }
                return member
            }
            if case .file = file.destination, let new = SnapshotLineage(start: start) {
                try await Self.checkMayReplace(path, with: new, from: member.index, client)
            }
            try file.commit(isSynced: true)
            // Only the reader of a stream knows whether it has stored the bytes.
            if case .file = file.destination, member.isCurrent {
                await SnapshotCommand.confirm(to: member.index, client)
            }
            guard file.destination != .standardOutput else {
                return Output.note("Snapshot written to standard output")
            }
            Output.write(
                globals.printer.result("Snapshot saved at \(path)", [("path", .string(path))]))
        }

        /// Keeps a scheduled job from replacing the last backup after the members have started empty.
        private static func checkMayReplace(
            _ path: String, with new: SnapshotLineage, from index: Int, _ client: KVClient
        ) async throws {
            guard let old = SnapshotLineage(file: path), !old.isOfSameStore(as: new),
                try await client.status(at: index).report.sourceClusterID != old.clusterID
            else { return }
            throw CommandFailure(
                """
                nothing was saved, because \(path) is a backup of another store: it has none of this \
                cluster's members. If they have started empty, restore from that file. Otherwise move \
                it away, or name another FILE
                """)
        }

        /// The same for an encrypted file, which does not show its store. Members that have started empty
        /// know of no backup.
        private static func checkHasEarlierBackup(_ path: String, _ client: KVClient) async throws {
            var hasAnswer: Bool = false
            for index in client.endpoints.indices {
                guard let report = try? await client.status(at: index).report else { continue }
                if report.lastBackupSeconds != 0 || report.sourceClusterID != nil { return }
                hasAnswer = true
            }
            guard hasAnswer else { return }
            throw CommandFailure(
                """
                nothing was saved, because \(path) may be a backup of another store: these members have \
                never been backed up. If they have started empty, restore from that file. Otherwise move \
                it away, or name another FILE
                """)
        }

        private func backUp(into path: String, keeping count: Int?) async throws {
            let client = try globals.makeClient()
            let directory = try BackupDirectory(path)
            let source = SnapshotSource(client: client, options: choice)
            let (name, clusterID): (BackupName, UInt64) = try await source.first { member in
                let status: Etcd.StatusResponse = try await client.status(at: member.index)
                let clusterID: UInt64 = status.header.clusterID
                let name = BackupName(
                    unixSeconds: time(nil), storeID: status.report.storeID ?? clusterID,
                    revision: status.header.revision, isEncrypted: encryption.isEnabled)
                try await directory.add(name, of: clusterID, encryption) {
                    try await Self.download(from: member.index, client, to: $0)
                }
                await SnapshotCommand.confirm(to: member.index, client)
                return (name, clusterID)
            }
            var removed: [String] = []
            // The backup exists, and is reported, even if retention fails.
            defer {
                let file: String = directory.path(of: name)
                let lines: [String] =
                    ["Snapshot saved at \(file)"] + removed.map { "Removed \($0)" }
                Output.write(
                    globals.printer.result(
                        lines: lines,
                        [("path", .string(file)), ("removed", .array(removed.map { .string($0) }))])
                )
            }
            if let warning = try directory.otherStoresWarning(beside: name) {
                Output.printError(warning)
            }
            guard let count else { return }
            for file in try directory.expired(keeping: count, newest: name, of: clusterID) {
                try BackupDirectory.remove(file)
                removed.append(file)
            }
        }

        /// Warns if a Martlet member sends an export, which is not a complete backup.
        private static func download(
            from index: Int, _ client: KVClient, to write: ([UInt8]) throws -> Void
        ) async throws {
            var isEtcdFormat: Bool?
            try await SnapshotCommand.download(from: index, client) { bytes in
                isEtcdFormat = isEtcdFormat ?? EtcdBackup.hasMagicNumber(bytes)
                try write(bytes)
            }
            guard isEtcdFormat == true, let status = try? await client.status(at: index),
                status.report.version != nil
            else { return }
            Output.printError(
                """
                warning: \(client.endpoints[index]) has --snapshot-format etcd, so the snapshot has \
                no change history, last wills or pending confirmations; for a complete backup, use \
                a member without that setting
                """)
        }
    }

    struct Status: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Verify a snapshot file and summarize its contents.",
            discussion:
                "Also reads etcd snapshots. Exits with 1 if the file is corrupt or not a snapshot.")

        @Argument(help: "The snapshot file, or - for standard input.", completion: .file())
        var file: String

        @OptionGroup var identity: IdentityOption

        @OptionGroup var globals: GlobalOptions

        func run() throws {
            let summary = try SnapshotSummary(SnapshotFile(file, identity))
            Output.write(globals.printer.snapshot(summary))
        }
    }
}
