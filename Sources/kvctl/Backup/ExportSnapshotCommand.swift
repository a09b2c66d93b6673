import ArgumentParser
import Crypto
import EtcdBackup
import Glibc
import KVClient
import KVCore
import MartletClientCommand
import MartletFileAccess
import MartletSettings

extension SnapshotCommand {
    struct Export: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "export",
            abstract: "Write an etcd snapshot of a cluster, a snapshot or a stopped member.",
            discussion: """
                `etcdutl snapshot restore` accepts FILE. It has the store's revision, the keys with \
                their revisions and versions, the leases, and the users and roles. Older revisions \
                are marked compacted. etcd has no validation rules, change history, last wills or \
                pending confirmations; the command reports how many the source has.

                Without --from, a snapshot is downloaded as by `snapshot save`, into a temporary \
                file in $TMPDIR. The source is verified and loaded into memory before anything is \
                written. FILE gets its name only after it is complete and synced.

                  kvctl snapshot export etcd.db
                  kvctl snapshot export etcd.db --from /var/lib/martlet
                """)

        @Argument(help: "The destination file, or - for standard output.", completion: .file())
        var file: String

        @Option(
            name: .customLong("from"),
            help: ArgumentHelp(
                """
                A snapshot, - for standard input, or a stopped member's data directory. (default: \
                the cluster at --endpoints)
                """, valueName: "source"), completion: .file())
        var source: String?

        @OptionGroup var identity: IdentityOption

        @OptionGroup var choice: SnapshotSource.Options

        @OptionGroup var globals: GlobalOptions

        func validate() throws {
            guard source != nil, choice.requireQuorum == true else { return }
            throw ValidationError("--require-quorum needs a running cluster; omit it, or --from")
        }

        func run() async throws {
            let output: OutputFile = try SnapshotCommand.openOutput(file)
            if case .file(let path) = output.destination {
                try checkIsNoBackup()
                try checkIsNoMemberFile(path)
            }
            let report: ExportReport
            if let source {
                report = try write(try load(source), to: output)
            } else {
                let download: SnapshotFile = try await download()
                switch download.writer {
                case .martlet: report = try write(try BackupContents.of(download), to: output)
                case .etcd: report = try copy(download, to: output)
                }
            }
            try output.commit(isSynced: true)
            if output.destination == .standardOutput {
                Output.note(report.headline(destination: "standard output"))
            } else {
                Output.write(globals.printer.exported(report, path: file))
            }
            for warning in report.warnings { Output.printError("warning: \(warning)") }
        }

        /// Protects a backup that was meant as the source, or is given as both.
        private func checkIsNoBackup() throws(CommandFailure) {
            guard let old = try? InputFile(file),
                Age.isEncrypted(old) || ![nil, .etcd].contains((try? SnapshotFile(old))?.writer)
            else { return }
            throw CommandFailure.usage(
                """
                \(file) is a Martlet snapshot, which the export would replace; to export it, pass \
                --from \(file) and another FILE
                """)
        }

        /// Protects the source member's files. An earlier export beside them may be replaced.
        private func checkIsNoMemberFile(_ path: String) throws(CommandFailure) {
            guard let source, let member: stat = StoppedMember.status(source),
                let parent: stat = StoppedMember.status(FileDestination.directory(of: path)),
                (member.st_dev, member.st_ino) == (parent.st_dev, parent.st_ino),
                access(path, F_OK) == 0
            else { return }
            if case .etcd? = (try? SnapshotFile(path))?.writer { return }
            throw CommandFailure.usage(
                "the export would replace \(file) in the data directory; pass another FILE")
        }

        // MARK: Sources

        private func download() async throws -> SnapshotFile {
            let client: KVClient = try globals.makeClient()
            return try await SnapshotSource(client: client, options: choice).first {
                (member: SnapshotSource.Member) in
                let name: String = "the snapshot of \(client.endpoints[member.index])"
                let copy: Int32 = try ChildProcess.unnamedFile([])
                defer { close(copy) }
                try await SnapshotCommand.download(from: member.index, client) {
                    try FileIO.writeAll($0, to: copy, name: "a copy of \(name) in $TMPDIR")
                }
                return try SnapshotFile(try InputFile(duplicating: copy, name: name))
            }
        }

        private func load(_ source: String) throws -> StoreView {
            if let view = try BackupContents.ofStoppedMember(source, action: "export") {
                return view
            }
            let snapshot = try SnapshotFile(source, identity)
            guard snapshot.writer != .etcd else {
                throw CommandFailure(
                    "\(snapshot.name) already has etcd's format; pass it to `etcdutl snapshot restore`"
                )
            }
            return try BackupContents.of(snapshot)
        }

        // MARK: Output

        private func write(_ view: StoreView, to output: OutputFile) throws -> ExportReport {
            var progress = ProgressLine()
            defer { progress.finish() }
            progress.show("sorting \(Words.count(view.liveKeyCount, "key"))")
            var export = EtcdExport(view)
            var hash = SHA256()
            var byteCount: Int = 0
            while let bytes = export.next() {
                hash.update(data: bytes)
                try output.write(bytes)
                byteCount += bytes.count
                progress.show("\(byteCount >> 20) of \(export.byteCount >> 20) MiB written")
            }
            try output.write(Array(hash.finalize()))
            return ExportReport(view, byteCount: byteCount + SHA256.byteCount)
        }

        /// Passes on the download from a member that has done the export itself, or from etcd.
        private func copy(_ download: SnapshotFile, to output: OutputFile) throws -> ExportReport {
            let report = ExportReport(try SnapshotSummary(download))
            try download.input.forEachPiece(of: download.input.byteCount) { try output.write($0) }
            return report
        }
    }
}
