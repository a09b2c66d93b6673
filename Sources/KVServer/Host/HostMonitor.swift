import EtcdWire
import Glibc
import Logging
import MartletDataDirectory
import MartletRelease
import MartletServiceProcess
import MartletSocketTransport
import NIOCore

/// Monitors the host's open files, disk space and data directory for probes, status and metrics.
///
/// The loop must not wait for the disk, so a thread takes a sample once a second. If sampling
/// hangs, no further work queues up, and the last sample stops being reported once it is stale.
///
/// `@unchecked Sendable`: used on its loop only. The thread retains it only to hop back to the
/// loop.
final class HostMonitor: @unchecked Sendable {
    private struct Sample {
        var time: NIODeadline
        var openFiles: UInt64?
        var dataBytes: UInt64?
        var freeDiskBytes: UInt64?
    }

    private static let sampleInterval = TimeAmount.seconds(1)
    private static let maxSampleAge = TimeAmount.seconds(10)
    static let missingDirectory: String = """
        the data directory, or a file in it, was deleted or replaced, so this member loses its data \
        when it stops; first run `kvctl snapshot save FILE`, then replace the member or restore that file
        """

    let lastBackup: LastBackup
    private let directory: String
    private let openFiles: OpenFiles
    private let loop: SocketLoop
    private let thread: DiskThread
    private let syncMicroseconds: () -> UInt64?
    private let logger: Logger
    /// The directory's identity file. It stays open, so that no other file can get its inode.
    private let identityFile: Int32
    /// Whether the data directory or a needed file was deleted or replaced. The log then goes on in unlinked files.
    private(set) var isDirectoryMissing: Bool = false
    private var sample: Sample?
    private var isClosed = false
    var neededFiles: () -> [String] = { [] }
    var certificates: () -> [CertificateExpiry] = { [] }
    /// Adds the details from other components to a status response.
    var addClusterDetails: (inout MemberDetails) -> Void = { _ in }

    /// - Parameter syncMicroseconds: Returns the recent sync latency; see `SyncTimes`.
    init(
        directory: String, openFiles: OpenFiles, lastBackup: LastBackup, loop: SocketLoop,
        thread: DiskThread, logger: Logger, syncMicroseconds: @escaping () -> UInt64?
    ) {
        self.lastBackup = lastBackup
        self.directory = directory
        self.openFiles = openFiles
        self.loop = loop
        self.thread = thread
        self.logger = logger
        identityFile = open(directory + "/identity", O_RDONLY | O_CLOEXEC)
        self.syncMicroseconds = syncMicroseconds
    }

    /// Takes a sample now and schedules the next.
    func start() {
        guard !isClosed else { return }
        thread.submit { [self, directory, needed = neededFiles()] disk in
            Allocator.releaseUnusedPages()
            let found = Sample(
                time: .now(), openFiles: Self.openFileCount(),
                dataBytes: Self.byteCount(of: directory, &disk),
                freeDiskBytes: Self.freeBytes(directory))
            let hasLostIdentity: Bool = hasLostIdentityFile()
            let absent: [String] = needed.filter {
                access("\(directory)/\($0)", F_OK) != 0 && errno == ENOENT
            }
            loop.execute { [self] in
                // The member itself may have removed a file meanwhile.
                let isMissing: Bool =
                    hasLostIdentity || absent.contains(where: neededFiles().contains)
                if isMissing, !isDirectoryMissing { logger.critical("\(Self.missingDirectory)") }
                isDirectoryMissing = isMissing
                sample = found
                loop.scheduleTask(in: Self.sampleInterval) { [weak self] in self?.start() }
            }
        }
    }

    func close() { isClosed = true }

    /// The current host details.
    var report: MemberDetails {
        var report = MemberDetails()
        report.version = Release.version
        report.commit = Release.commit
        report.wallClockMicroseconds = WallClock.now
        report.syncMicroseconds = syncMicroseconds()
        report.openFileLimit = UInt64(openFiles.limit)
        report.clientFileLimit = UInt64(openFiles.clientCeiling)
        report.dataDirectory = directory
        report.lastBackupSeconds = lastBackup.seconds
        report.supervisor = MemberSupervisor.current
        report.isDataDirectoryMissing = isDirectoryMissing
        report.memoryLimitBytes = MemoryLimit.current.bytes
        if let sample, sample.time + Self.maxSampleAge >= .now() {
            report.openFiles = sample.openFiles
            report.dataBytes = sample.dataBytes
            report.freeDiskBytes = sample.freeDiskBytes
        }
        if let first = certificates().min(by: { $0.notAfter < $1.notAfter }) {
            report.certificateNotAfter = first.notAfter
            report.expiringCertificate = first.title
        }
        return report
    }

    // MARK: - Sampling, on the thread

    private func hasLostIdentityFile() -> Bool {
        var held: stat = stat()
        var named: stat = stat()
        guard fstat(identityFile, &held) == 0 else { return false }
        let path: String = directory + "/identity"
        guard stat(path, &named) == 0 else { return errno == ENOENT || errno == ENOTDIR }
        return (held.st_dev, held.st_ino) != (named.st_dev, named.st_ino)
    }

    private static func openFileCount() -> UInt64? {
        let path = "/proc/self/fd"
        var status = stat()
        // Since Linux 6.2 the size is the number of open files. Earlier kernels report 0.
        if stat(path, &status) == 0, status.st_size > 0 { return UInt64(status.st_size) }
        guard let directory = opendir(path) else { return nil }
        defer { closedir(directory) }
        var count: UInt64 = 0
        while readdir(directory) != nil { count += 1 }
        // Exclude `.`, `..` and the descriptor of the directory being read.
        return count - min(count, 3)
    }

    private static func byteCount(of directory: String, _ disk: inout PosixDisk) -> UInt64? {
        guard let names = try? disk.list() else { return nil }
        return names.reduce(0) { sum, name in
            var status = stat()
            guard stat(directory + "/" + name, &status) == 0 else { return sum }
            return sum + UInt64(status.st_blocks) * 512
        }
    }

    private static func freeBytes(_ directory: String) -> UInt64? {
        var numbers = statvfs()
        guard statvfs(directory, &numbers) == 0 else { return nil }
        // Without a free inode, no file can use the space. Some file systems report no inodes at all.
        if numbers.f_files > 0, numbers.f_favail == 0 { return 0 }
        return UInt64(numbers.f_bavail) * UInt64(numbers.f_frsize)
    }
}
