import Glibc
import MartletClientCommand
import MartletFileAccess
import MartletSettings

/// A directory of dated backups. Several processes and machines may use it at once, without a lock:
/// each stages its download under a unique name, and removes only backups older than its own.
///
/// A download gets its final name only after it is synced and verified, so a partial file never
/// counts as a backup. Retention considers only the backups of the same store, so those of a new,
/// empty one cannot displace the ones that are needed to restore its predecessor.
struct BackupDirectory {
    private static let stagingPrefix: String = ".martlet-backup-"
    private static let stagingSuffix: String = ".part"
    /// A staging file that has not been modified for this long was left by a killed process.
    private static let abandonedSeconds: Int = 24 * 3600

    private let path: String

    /// Creates the directory, but not its parents: a missing parent may be an unmounted disk.
    init(_ path: String) throws(CommandFailure) {
        try FileIO.checkDirectoryName(path)
        self.path = path.hasSuffix("/") ? path : path + "/"
        _ = FileIO.withPath(path.rawBytes) { mkdir($0, 0o700) }
        let reason: Int32 = errno
        guard FileIO.withPath(self.path.rawBytes, { access($0, R_OK | W_OK | X_OK) }) == 0 else {
            let cause = String(cString: strerror(errno == ENOENT ? reason : errno))
            throw CommandFailure(
                """
                cannot write backups to \(path): \(cause); set --dir to a directory that exists and \
                that this user can read and write
                """)
        }
    }

    func path(of name: BackupName) -> String { path + name.text }

    /// Runs `download` into a staging file, and renames that once it is synced and verified.
    func add(
        _ name: BackupName, of clusterID: UInt64, _ encryption: BackupEncryption,
        download: BackupEncryption.Download
    )
        async throws
    {
        try removeAbandonedDownloads()
        let unique = String(UInt64.random(in: 0 ... .max), radix: 16)
        let staging: String = path + Self.stagingPrefix + unique + Self.stagingSuffix
        let file = try AtomicFile(path(of: name), isPrivate: true, stagingPath: staging)
        defer { file.discard() }
        var plaintextByteCount: Int?
        if encryption.isEnabled {
            plaintextByteCount = try await encryption.encrypt(to: { file.descriptor }, download)
        } else {
            try await download(file.write)
        }
        try file.stage(isSynced: true)
        do {
            if plaintextByteCount == nil {
                try SnapshotFile(staging).verifyChecksums(clusterID: clusterID)
            } else if Age.plaintextByteCount(of: try InputFile(staging)) != plaintextByteCount {
                throw CommandFailure(
                    "\(staging) does not have the length of the encrypted download")
            }
        } catch let failure as CommandFailure {
            throw CommandFailure(lines: [
                """
                the new backup failed verification and was discarded; check the disk and the \
                member, and try again
                """, "  \(failure.text)",
            ])
        }
        try file.commit(isSynced: true)
    }

    /// The paths of the backups that exceed `count`, oldest first. `newest` is never among them,
    /// nor is a backup of another store or with a later revision.
    func expired(keeping count: Int, newest: BackupName, of clusterID: UInt64)
        throws(CommandFailure) -> [String]
    {
        let older: [BackupName] = try entries().compactMap(BackupName.init)
            .filter { $0.storeID == newest.storeID && $0.isOlder(than: newest) }
            .filter { isBackup($0, of: clusterID) }
        return older.sorted { $0.isOlder(than: $1) }.dropLast(count - 1).map(path(of:))
    }

    /// Names the backups of other stores, which may be the first sign that the data was lost.
    func otherStoresWarning(beside newest: BackupName) throws(CommandFailure) -> String? {
        let others: [BackupName] = try entries().compactMap(BackupName.init)
            .filter { $0.storeID != newest.storeID }
        let newestOfEach: [BackupName] = Dictionary(grouping: others, by: \.storeID).values
            .compactMap { $0.max { $0.isOlder(than: $1) } }.sorted { $0.text < $1.text }
        guard !others.isEmpty else { return nil }
        return """
            warning: \(path) has \(Words.count(others.count, "backup")) of \
            \(newestOfEach.count == 1 ? "another store" : "other stores"), up to \
            \(newestOfEach.map(\.text).joined(separator: " and ")). If the members have started empty, \
            restore the one that has your keys, which `kvctl snapshot status FILE` counts. After a \
            restore or an upgrade from 0.10.0, delete those backups once you no longer need them
            """
    }

    /// Removes a file, unless a concurrent run already has.
    static func remove(_ file: String) throws(CommandFailure) {
        guard FileIO.withPath(file.rawBytes, { unlink($0) }) != 0, errno != ENOENT else { return }
        let cause = String(cString: strerror(errno))
        throw CommandFailure("cannot remove \(file): \(cause); check its owner and permissions")
    }

    /// Whether the content matches the name. Links are not followed.
    private func isBackup(_ name: BackupName, of clusterID: UInt64) -> Bool {
        let file: String = path(of: name)
        if Self.regularFile(file) != nil, let input = try? InputFile(file),
            name.isEncrypted
                ? Age.plaintextByteCount(of: input).map(SnapshotFile.hasHash) == true
                : (try? SnapshotFile(input))?.isDownload(clusterID: clusterID) == true
        {
            return true
        }
        Output.printError("ignoring \(file): it is not a readable backup of this cluster")
        return false
    }

    private func removeAbandonedDownloads() throws(CommandFailure) {
        for name in try entries()
        where name.hasPrefix(Self.stagingPrefix) && name.hasSuffix(Self.stagingSuffix) {
            let unique = name.dropFirst(Self.stagingPrefix.count).dropLast(Self.stagingSuffix.count)
            guard UInt64(unique, radix: 16) != nil, let status = Self.regularFile(path + name),
                time(nil) - status.st_mtim.tv_sec > Self.abandonedSeconds
            else { continue }
            // A leftover that cannot be removed must not prevent the backup.
            do { try Self.remove(path + name) } catch { Output.printError(error.text) }
        }
    }

    private static func regularFile(_ file: String) -> stat? {
        var status = stat()
        let exists: Bool = FileIO.withPath(file.rawBytes) { lstat($0, &status) } == 0
        return exists && status.st_mode & S_IFMT == S_IFREG ? status : nil
    }

    private func entries() throws(CommandFailure) -> [String] {
        guard let names = FileIO.names(inDirectory: path.rawBytes) else {
            throw FileIO.failure("cannot list", path)
        }
        return names.map { String(decoding: $0, as: UTF8.self) }
    }
}
