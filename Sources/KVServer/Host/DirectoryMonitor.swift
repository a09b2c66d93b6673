import EtcdWire
import Glibc
import Logging
import MartletDataDirectory
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Checks the data directory once a second, and has the replica repair the files that are damaged.
///
/// A repair must not write into a directory that was deleted, or that now belongs to another process.
/// Damage therefore waits for the next check, by which a deletion that was under way has ended.
///
/// `@unchecked Sendable`: used on its loop only, except that only the thread uses `ownership`.
final class DirectoryMonitor: @unchecked Sendable {
    private static let interval: TimeAmount = .seconds(1)
    static let missingDirectory: String = """
        the data directory, or a file in it, was deleted or replaced and cannot be repaired, so this \
        member loses its data when it stops; first run `kvctl snapshot save FILE`, then replace the \
        member or restore that file
        """

    private let directory: String
    private let ownership: DirectoryOwnership
    private let replica: ReplicaLoop
    private let loop: SocketLoop
    private let thread: DiskThread
    private let logger: Logger
    /// Whether files are gone that this member cannot write again.
    private(set) var isMissing: Bool = false
    /// Why no file can be created in the directory.
    private(set) var writeFailure: String?
    /// It starts as true, so that no erasure is confirmed before the first check.
    private var hasYieldedFiles: Bool = true
    /// Whether the check that `close` has begun is still running.
    private(set) var isChecking: Bool = false
    /// The damage that waits for a check, by file.
    private var unconfirmed: [String: FileDamage] = [:]
    private var lastCheck: DirectoryCheck?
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
        ownership = DirectoryOwnership(directory)
    }

    /// How far the member has erased purged values from the directory.
    var erasure: MemberDetails.Erasure {
        var erasure: MemberDetails.Erasure = replica.erasureProgress
        erasure.keepsYieldedFiles = hasYieldedFiles
        return erasure
    }

    func report(_ damage: FileDamage) {
        if replica.needsRepair(damage) { unconfirmed[damage.file] = damage }
    }

    /// Checks now, and schedules the next check.
    func start() {
        guard !isClosed else { return }
        check(repairsAtOnce: false) { [self] in
            loop.scheduleTask(in: Self.interval) { [weak self] in self?.start() }
        }
    }

    /// Checks once more, because nothing can be repaired after the member has stopped.
    func close() {
        isClosed = true
        isChecking = true
        // The replica handles its events in an earlier task of the loop.
        check(repairsAtOnce: true) { [self] in loop.execute { self.isChecking = false } }
    }

    private func check(repairsAtOnce: Bool, then done: @escaping @Sendable () -> Void) {
        let earlier: Set<String> = Set(unconfirmed.keys)
        let check: DirectoryCheck = replica.directoryCheck
        let previous: DirectoryCheck? = exchange(&lastCheck, with: check)
        thread.submit { [self] _ in
            // The thread's open descriptors would hide a replaced file.
            var disk = PosixDisk(directory: directory, bypassesCache: true, isReadOnly: true)
            defer { disk.closeAll() }
            let found: [FileDamage] = check.damage(on: &disk, since: previous)
            let isOwn: Bool = ownership.review { check.findsAnyFile(on: &disk) }
            let failure: String? =
                !isOwn || access(directory, W_OK | X_OK) == 0
                ? nil : String(cString: strerror(errno))
            let names: [String]? = try? disk.list()
            loop.execute { [self] in
                if let names {
                    hasYieldedFiles = names.contains { $0.hasPrefix(RestoreRecord.yieldedPrefix) }
                }
                for damage in found { report(damage) }
                let confirmed: [FileDamage] = unconfirmed.values.filter {
                    (repairsAtOnce || earlier.contains($0.file)) && replica.needsRepair($0)
                }
                record(isMissing: !isOwn || (failure != nil && !confirmed.isEmpty), failure)
                replica.setDirectoryLost(!isOwn)
                // Only a later scrub would find most damage again, so it waits until it can be repaired.
                if failure == nil { unconfirmed = isOwn ? handOver(confirmed, earlier) : [:] }
                done()
            }
        }
    }

    /// Has the replica repair the damage, and returns what is left for the next check.
    private func handOver(_ confirmed: [FileDamage], _ earlier: Set<String>) -> [String: FileDamage]
    {
        for damage in confirmed { replica.submit(.fileDamaged(damage)) }
        return unconfirmed.filter { !earlier.contains($0.key) }
    }

    private func record(isMissing: Bool, _ failure: String?) {
        if isMissing, !self.isMissing { logger.critical("\(Self.missingDirectory)") }
        self.isMissing = isMissing
        if let failure, writeFailure == nil {
            logger.error(
                """
                cannot create files in the data directory, so this member stops when it needs one; \
                check the directory's owner and mode, and that its file system is not read-only
                """, metadata: ["directory": "\(directory)", "cause": "\(failure)"])
        }
        writeFailure = failure
    }
}
