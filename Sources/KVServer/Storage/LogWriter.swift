import Glibc
import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletSocketTransport
import NIOCore

/// Executes the log's disk operations for an event loop, one at a time.
///
/// Batches are submitted to the kernel (`KernelWriter`), so no thread has to wake up and wait. With
/// three members on one disk, a 16 KiB batch took 205 µs and 55 µs of CPU this way, against 285 µs
/// and 85 µs on a thread.
///
/// The loop must not wait for the disk, so a thread takes the writes that the kernel cannot start
/// immediately, and all writes where asynchronous I/O is unavailable. The thread also updates the
/// file's modification time (`ModificationTimeUpdater`) for the next batch while the current one is
/// in progress.
///
/// `@unchecked Sendable`: used on its loop only. The thread retains it only to hop back to the
/// loop.
final class LogWriter: @unchecked Sendable {
    /// Larger batches go to the thread, because the handoff is a negligible part of their cost.
    private static let maxBatchBytes = 1 << 20

    private let directory: String
    private let loop: SocketLoop
    private let logger: Logger
    private let thread: DiskThread
    private let modificationTime: ModificationTimeUpdater
    /// Called on the loop when an operation completes.
    var completed: ((DiskCompletion) -> Void)?
    /// The disk's recent sync latencies.
    private(set) var syncTimes = SyncTimes()
    private(set) var writtenBytes: UInt64 = 0

    /// Nil if asynchronous writes are unavailable.
    private var kernel: KernelWriter?
    /// The segment that is currently written.
    private var segment: (file: String, descriptor: Int32)?
    /// The segment that the thread has last written.
    private var threadSegment: String?
    /// The operation that starts once the modification time has been updated.
    private var waiting: DiskOperation?
    /// The batch that the kernel is writing.
    private var pending: (operation: DiskOperation, file: String, byteCount: Int)?

    /// Creates the writer. Call it on the loop.
    init(directory: String, loop: SocketLoop, logger: Logger) {
        self.directory = directory
        self.loop = loop
        self.logger = logger
        thread = DiskThread(directory: directory, bypassesCache: true)
        modificationTime = ModificationTimeUpdater(loop: loop, thread: thread)
        do throws(KernelWriter.Unavailable) {
            kernel = try KernelWriter(loop: loop) { [unowned self] in collect() }
        } catch {
            logUnavailable(error.reason)
        }
    }

    private func logUnavailable(_ reason: String) {
        logger.info(
            "asynchronous I/O is unavailable; a thread writes the log",
            metadata: ["reason": "\(reason)"])
    }

    /// Starts an operation. At most one may be in progress.
    func perform(_ operation: DiskOperation) {
        precondition(
            pending == nil && waiting == nil, "the log must have at most one batch in progress")
        syncTimes.begin(operation)
        for case .write(_, _, let bytes) in operation.steps { writtenBytes += UInt64(bytes.count) }
        if !isForKernel(operation) {
            performOnThread(operation)
        } else if modificationTime.isCurrent {
            begin(operation)
        } else {
            waiting = operation
            updateModificationTime()
        }
    }

    private func isForKernel(_ operation: DiskOperation) -> Bool {
        guard kernel != nil, let segment, operation.steps.count == 2,
            case .write(segment.file, _, let bytes) = operation.steps[0],
            case .sync(segment.file) = operation.steps[1]
        else { return false }
        return bytes.count <= Self.maxBatchBytes
    }

    // MARK: - Asynchronous writes

    /// Submits a batch to the kernel, or to the thread if the kernel cannot start it.
    private func begin(_ operation: DiskOperation) {
        guard let kernel, let segment,
            case .write(_, let offset, let bytes)? = operation.steps.first
        else { return performOnThread(operation) }
        pending = (operation, segment.file, bytes.count)
        if let outcome = kernel.begin(bytes, at: offset, of: segment.descriptor) { ended(outcome) }
    }

    private func collect() {
        if pending != nil, let outcome = kernel?.take() { ended(outcome) }
    }

    private func ended(_ outcome: KernelWriter.Outcome) {
        guard let batch = pending else { return }
        pending = nil
        switch outcome {
        case .written(batch.byteCount): finish(batch.operation, .success([]))
        case .written, .interrupted: performOnThread(batch.operation)
        case .unsupported(let reason):
            fallBackToThread(reason)
            performOnThread(batch.operation)
        case .failed(let code):
            // Never retry a failed write, because the kernel may have dropped the bytes.
            let path = directory + "/" + batch.file
            finish(batch.operation, .failure(DiskError(call: "write", path: path, code: code)))
        }
    }

    private func finish(_ operation: DiskOperation, _ result: Result<[[UInt8]], DiskError>) {
        complete(DiskCompletion(operation: operation.id, result: result))
    }

    private func complete(_ completion: DiskCompletion) {
        syncTimes.end()
        completed?(completion)
    }

    private func fallBackToThread(_ reason: String) {
        logUnavailable(reason)
        stopUsingKernel()
    }

    private func stopUsingKernel() {
        kernel?.close()
        kernel = nil
        guard let descriptor = segment?.descriptor else { return }
        segment = nil
        thread.submit { _ in Glibc.close(descriptor) }
    }

    // MARK: - Modification time

    /// Updates the modification time while a batch is in progress, so that the next batch need not
    /// wait for it. Call it at the end of each turn.
    func updateModificationTimeAhead() {
        if pending != nil, !modificationTime.isCurrent { updateModificationTime() }
    }

    private func updateModificationTime() {
        guard let segment else { return }
        modificationTime.update(segment.descriptor) { [self] in
            guard let operation = waiting else { return }
            waiting = nil
            if modificationTime.isCurrent { begin(operation) } else { performOnThread(operation) }
        }
    }

    // MARK: - Writes on the thread

    /// Runs the operation on the thread, which also opens a new segment for the following batches.
    private func performOnThread(_ operation: DiskOperation) {
        var opening: String?
        if kernel != nil, case .write(let file, _, _)? = operation.steps.first,
            file != segment?.file
        {
            opening = file
        }
        let former = opening == nil ? nil : segment?.descriptor
        if opening != nil { segment = nil }
        var synced: String?
        if case .sync(let file)? = operation.steps.last { synced = file }
        let hasLeftSegment: Bool = exchange(&threadSegment, with: synced) != synced
        thread.submit { [self, opening, former] disk in
            // An open descriptor would keep a removed segment, with its purged values, on the disk.
            if hasLeftSegment { disk.closeAll() }
            // Close it on this thread, because closing the last descriptor of a removed file can be
            // slow.
            if let former { Glibc.close(former) }
            let tick = ModificationTimeUpdater.tick()
            let completion = operation.perform(on: &disk)
            let opened = opening.flatMap { file in
                disk.openForDurableWrites(file).map { (file, $0) }
            }
            // Drop the pages that the startup read. The kernel would otherwise have to invalidate
            // them before each batch, and could not start it without blocking.
            if let opened { posix_fadvise(opened.1, 0, 0, POSIX_FADV_DONTNEED) }
            loop.execute { [self] in
                modificationTime.recordWrite(at: tick)
                if let opened {
                    segment = opened
                } else if opening != nil, case .success = completion.result {
                    fallBackToThread("no descriptor for direct writes")
                }
                complete(completion)
            }
        }
    }

    /// Stops the thread after its queued work. The process exits once the kernel has finished its
    /// write.
    func close() {
        if let operation = waiting {
            waiting = nil
            performOnThread(operation)
        }
        stopUsingKernel()
        thread.close()
    }
}
