import Logging
import MartletDataDirectory
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Rereads the member's files once a day, so that it finds rot while it still has the data in memory.
///
/// `@unchecked Sendable`: used on its loop only. The thread retains it only to hop back to the loop.
final class Scrubber: @unchecked Sendable {
    /// The first pass does not wait a day, because the start may have read from the page cache.
    private static let firstDelay: TimeAmount = .minutes(1)
    private static let interval: TimeAmount = .hours(24)
    /// These make at most 1 MiB per second, in reads that are too short to hold up the log's syncs.
    private static let pieceBytes: Int = 256 << 10
    private static let pause: TimeAmount = .milliseconds(250)

    private let directory: String
    private let replica: ReplicaLoop
    private let monitor: DirectoryMonitor
    private let loop: SocketLoop
    private let thread: DiskThread
    private let logger: Logger
    /// What the pass has found so far. It is reported together, so that it counts as one repair.
    private var found: [FileDamage] = []
    private var isClosed: Bool = false

    init(
        directory: String, replica: ReplicaLoop, monitor: DirectoryMonitor, loop: SocketLoop,
        thread: DiskThread, logger: Logger
    ) {
        self.directory = directory
        self.replica = replica
        self.monitor = monitor
        self.loop = loop
        self.thread = thread
        self.logger = logger
    }

    func start() { schedulePass(in: Self.firstDelay) }

    func close() {
        isClosed = true
        reportDamage()
    }

    private func reportDamage() {
        for damage in found { monitor.report(damage) }
        found = []
    }

    private func schedulePass(in delay: TimeAmount) {
        loop.scheduleTask(in: delay) { [weak self] in
            guard let self else { return }
            step(
                ScrubPass(
                    replica.neededFiles, identity: replica.identity, pieceBytes: Self.pieceBytes))
        }
    }

    private func step(_ pass: ScrubPass) {
        guard !isClosed else { return }
        guard !pass.isFinished else {
            logger.debug("scrubbed the data directory")
            reportDamage()
            return schedulePass(in: Self.interval)
        }
        thread.submit { [self, directory] _ in
            // The page cache would hide rot, and the thread's open descriptors a replaced file.
            var disk = PosixDisk(directory: directory, bypassesCache: true, isReadOnly: true)
            let damage: FileDamage? = pass.step(on: &disk)
            disk.closeAll()
            loop.execute { [self] in
                if let damage, replica.needsRepair(damage) { found.append(damage) }
                loop.scheduleTask(in: Self.pause) { [weak self] in self?.step(pass) }
            }
        }
    }
}
