import Glibc
import Logging
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Checks the data directory once a second, and has the replica repair the files that are damaged.
///
/// A repair must not write into a directory that was deleted, or that now belongs to another process.
/// Damage therefore waits for the next check, by which a deletion that was under way has ended.
///
/// `@unchecked Sendable`: used on its loop only. The thread reads only constants.
final class DirectoryMonitor: @unchecked Sendable {
    private static let interval: TimeAmount = .seconds(1)
    static let missingDirectory: String = """
        the data directory was deleted or replaced, so this member loses its data when it stops; \
        first run `kvctl snapshot save FILE`, then replace the member or restore that file
        """

    private let directory: String
    /// The directory and its lock file stay open, so that no other file can get their inodes.
    private let held: (directory: Int32, lock: Int32)
    private let replica: ReplicaLoop
    private let loop: SocketLoop
    private let thread: DiskThread
    private let logger: Logger
    /// Whether the directory was deleted or replaced. The log then goes on in unlinked files.
    private(set) var isMissing: Bool = false
    /// Why no file can be created in the directory.
    private(set) var writeFailure: String?
    /// The damage that waits for a check, by file.
    private var unconfirmed: [String: FileDamage] = [:]
    private var isClosed: Bool = false

    init(
        directory: String, replica: ReplicaLoop, loop: SocketLoop, thread: DiskThread,
        logger: Logger
    ) {
        self.directory = directory
        self.replica = replica
        self.loop = loop
        self.thread = thread
        self.logger = logger
        held = (
            open(directory, O_RDONLY | O_CLOEXEC), open(directory + "/lock", O_RDONLY | O_CLOEXEC)
        )
    }

    func report(_ damage: FileDamage) {
        // The member itself may have removed the file.
        guard replica.neededFiles.contains(where: { $0.name == damage.file }) else { return }
        unconfirmed[damage.file] = damage
    }

    /// Checks now, and schedules the next check.
    func start() {
        guard !isClosed else { return }
        let earlier: [FileDamage] = Array(unconfirmed.values)
        thread.submit { [self, needed = replica.neededFiles, wasMissing = isMissing] disk in
            let found: [FileDamage] = needed.compactMap { $0.visibleDamage(on: &disk) }
            // A new snapshot does not make an emptied directory this member's again.
            let hasAnyFile: Bool = !wasMissing && found.count < max(needed.count, 1)
            let isOwn: Bool = ownsDirectory(hasAnyFile: hasAnyFile)
            let failure: String? =
                !isOwn || access(directory, W_OK | X_OK) == 0
                ? nil : String(cString: strerror(errno))
            loop.execute { [self] in
                guard !isClosed else { return }
                record(isOwn: isOwn, writeFailure: failure)
                for damage in found { report(damage) }
                if !isOwn {
                    unconfirmed = [:]
                } else if failure == nil {
                    for damage in earlier {
                        unconfirmed[damage.file] = nil
                        replica.submit(.fileDamaged(damage))
                    }
                }
                loop.scheduleTask(in: Self.interval) { [weak self] in self?.start() }
            }
        }
    }

    func close() { isClosed = true }

    private func record(isOwn: Bool, writeFailure failure: String?) {
        if !isOwn, !isMissing { logger.critical("\(Self.missingDirectory)") }
        isMissing = !isOwn
        replica.setDirectoryLost(isMissing)
        if let failure, writeFailure == nil {
            logger.error(
                """
                cannot create files in the data directory, so this member stops when it needs one; \
                check the directory's owner and mode, and that its file system is not read-only
                """, metadata: ["directory": "\(directory)", "cause": "\(failure)"])
        }
        writeFailure = failure
    }

    // MARK: - Checks, on the thread

    /// A clean-up by age deletes the lock file too, but leaves the files that are being written.
    private func ownsDirectory(hasAnyFile: Bool) -> Bool {
        Self.isFile(at: directory, held.directory) == true
            && (Self.isFile(at: directory + "/lock", held.lock) ?? hasAnyFile)
    }

    /// Returns whether the path leads to the open file, or nil if it leads to none.
    private static func isFile(at path: String, _ descriptor: Int32) -> Bool? {
        var held: stat = stat()
        var named: stat = stat()
        guard fstat(descriptor, &held) == 0 else { return true }
        guard stat(path, &named) == 0 else {
            return errno == ENOENT || errno == ENOTDIR ? nil : true
        }
        return (held.st_dev, held.st_ino) == (named.st_dev, named.st_ino)
    }
}
