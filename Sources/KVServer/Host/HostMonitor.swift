import EtcdWire
import Glibc
import MartletDataDirectory
import MartletRelease
import MartletServiceProcess
import MartletSocketTransport
import NIOCore

/// Monitors the host's open files and disk space for probes, status and metrics.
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

    let lastBackup: LastBackup
    let files: DirectoryMonitor
    private let directory: String
    private let openFiles: OpenFiles
    private let loop: SocketLoop
    private let thread: DiskThread
    private let syncMicroseconds: () -> UInt64?
    private var sample: Sample?
    private var isClosed = false
    var certificates: () -> [CertificateExpiry] = { [] }
    /// Adds the details from other components to a status response.
    var addClusterDetails: (inout MemberDetails) -> Void = { _ in }

    /// - Parameter syncMicroseconds: Returns the recent sync latency; see `SyncTimes`.
    init(
        directory: String, openFiles: OpenFiles, lastBackup: LastBackup, loop: SocketLoop,
        thread: DiskThread, files: DirectoryMonitor, syncMicroseconds: @escaping () -> UInt64?
    ) {
        self.lastBackup = lastBackup
        self.directory = directory
        self.openFiles = openFiles
        self.loop = loop
        self.thread = thread
        self.files = files
        self.syncMicroseconds = syncMicroseconds
    }

    /// Takes a sample now and schedules the next.
    func start() {
        guard !isClosed else { return }
        thread.submit { [self, directory] disk in
            Allocator.releaseUnusedPages()
            // An open descriptor would keep a removed snapshot, with its purged values, on the disk.
            disk.closeAll()
            let found = Sample(
                time: .now(), openFiles: Self.openFileCount(),
                dataBytes: Self.byteCount(of: directory, &disk),
                freeDiskBytes: Self.freeBytes(directory))
            loop.execute { [self] in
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
        report.isDataDirectoryMissing = files.isMissing
        report.dataDirectoryFailure = files.writeFailure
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
