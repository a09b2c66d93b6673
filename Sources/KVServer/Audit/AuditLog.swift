import Logging
import MartletJSONCoding
import MartletReplica
import MartletServiceProcess
import MartletSettings
import NIOCore
import Synchronization

/// Writes the audit log, one JSON object per change. Lines are formatted on the event loop and
/// written by a thread that starts with the first change.
///
/// Every member records all changes, including those that other members accepted. Requests never
/// wait for the file: lines that cannot be written are dropped, and their number is logged.
final class AuditLog {
    /// The audit file's path and rotation limits.
    struct Settings: Sendable {
        var path: String
        var maxBytes = 100_000_000
        var maxRotatedFiles = 5
    }

    /// The maximum size of the write backlog. Further lines are dropped.
    private static let maxBacklogBytes = 32 << 20
    /// Lines are batched up to this size or age. Waking the thread on each turn of the loop would
    /// cost more than formatting them.
    private static let batchBytes: Int = 64 << 10
    private static let batchDelay: TimeAmount = .milliseconds(10)
    private static let typicalLineBytes: Int = 200
    /// How much of the file's tail is read to find the last line. It exceeds the longest line.
    private static let tailBytes = 1 << 20

    /// The writer thread's state.
    private struct Writer {
        var file: RotatedFile
        /// The index of the last entry in the file. After a restart the member applies some entries
        /// again, and their lines must not be duplicated.
        var writtenIndex: UInt64?
    }

    private final class Backlog: Sendable {
        let bytes = Atomic(0)
        let droppedLines = Atomic(0)
        let failure: Mutex<String?> = Mutex(nil)

        /// Runs a write, records its result, and returns whether it has succeeded.
        func attempt(_ logger: Logger, _ write: () throws(RotatedFile.Failure) -> Void) -> Bool {
            do throws(RotatedFile.Failure) {
                try write()
            } catch {
                logger.error("cannot write the audit log", metadata: ["error": "\(error)"])
                failure.withLock { $0 = error.description }
                return false
            }
            failure.withLock { $0 = nil }
            return true
        }
    }

    /// The lines of consecutive changes.
    private struct Batch: Sendable {
        var bytes: [UInt8] = []
        /// The log index of each line, and where the line starts.
        var lines: [(index: UInt64, start: Int)] = []
    }

    private let cluster: String
    private let formatter: AuditFormatter
    @exclusivity(unchecked) private var batch = Batch()
    private let logger: Logger
    private let backlog = Backlog()
    private let settings: Settings
    private lazy var thread = WorkThread(niceness: Node.bulkNiceness) { [settings] in
        Writer(
            file: RotatedFile(
                path: settings.path, maxBytes: settings.maxBytes,
                maxRotatedFiles: settings.maxRotatedFiles))
    } finish: {
        $0.file.close()
    }
    private var hasThread = false
    private var isClosed: Bool = false
    private let loop: any EventLoop
    private var isFlushScheduled: Bool = false

    init(_ settings: Settings, clusterID: UInt64, loop: any EventLoop, logger: Logger) {
        self.loop = loop
        self.settings = settings
        cluster = String(clusterID, radix: 16)
        formatter = AuditFormatter(cluster: cluster)
        self.logger = logger
    }

    /// Why the last write has failed, or nil if it has not.
    var failure: String? { backlog.failure.withLock { $0 } }

    func add(_ entries: [AuditedEntry]) {
        guard backlog.bytes.load(ordering: .relaxed) < Self.maxBacklogBytes else {
            backlog.droppedLines.add(entries.count, ordering: .relaxed)
            return
        }
        var batch = takeBatch()
        if batch.lines.isEmpty {
            batch.bytes.reserveCapacity(Self.batchBytes + entries.count * Self.typicalLineBytes)
            batch.lines.reserveCapacity(batch.bytes.capacity / Self.typicalLineBytes * 2)
        }
        for entry in entries {
            batch.lines.append((entry.index, batch.bytes.count))
            formatter.append(entry, to: &batch.bytes)
        }
        self.batch = batch
    }

    /// Adds a line for something that has no log entry. It repeats the index of the line before it.
    func add(access fields: [(String, JSON)]) {
        guard !isClosed, backlog.bytes.load(ordering: .relaxed) < Self.maxBacklogBytes else {
            return
        }
        flush()
        let time: String = WallClock.text(milliseconds: WallClock.now / 1_000)
        backlog.bytes.add(Self.typicalLineBytes, ordering: .relaxed)
        hasThread = true
        thread.submit { [cluster, logger, backlog] writer in
            defer { backlog.bytes.subtract(Self.typicalLineBytes, ordering: .relaxed) }
            _ = backlog.attempt(logger) { () throws(RotatedFile.Failure) in
                let index: UInt64 = try Self.writtenIndex(of: cluster, &writer)
                let line: JSON = .object(
                    [("time", .string(time))] + fields + [
                        ("index", .integer(Int64(clamping: index))), ("cluster", .string(cluster)),
                    ])
                try writer.file.append(Array((line.text + "\n").utf8))
            }
        }
    }

    private func takeBatch() -> Batch {
        defer { batch = Batch() }
        return batch
    }

    /// Flushes a full batch, or schedules a flush. Call it after each turn of the loop.
    func flushIfDue() {
        guard !batch.lines.isEmpty else { return }
        guard batch.bytes.count < Self.batchBytes else { return flush() }
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        let guarded: NIOLoopBound<AuditLog> = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleTask(in: Self.batchDelay) {
            guarded.value.isFlushScheduled = false
            guarded.value.flush()
        }
    }

    /// Submits the current batch to the writer thread.
    private func flush() {
        guard !batch.lines.isEmpty else { return }
        let batch = takeBatch()
        let byteCount = batch.bytes.count
        backlog.bytes.add(byteCount, ordering: .relaxed)
        hasThread = true
        thread.submit { [cluster, logger, backlog] writer in
            defer { backlog.bytes.subtract(byteCount, ordering: .relaxed) }
            var lost = backlog.droppedLines.exchange(0, ordering: .relaxed)
            let isWritten: Bool = backlog.attempt(logger) { () throws(RotatedFile.Failure) in
                try Self.write(batch, of: cluster, to: &writer)
            }
            if !isWritten { lost += batch.lines.count }
            guard lost > 0 else { return }
            logger.warning(
                "the audit log is missing changes; look for them in the other members' audit logs",
                metadata: [
                    "count": .stringConvertible(lost),
                    "before": .stringConvertible(batch.lines[0].index),
                ])
        }
    }

    /// Writes the remaining lines, stops the thread, and calls `done` on an arbitrary thread.
    func close(done: @escaping @Sendable () -> Void) {
        flush()
        isClosed = true
        guard hasThread else { return done() }
        thread.submit { _ in done() }
        thread.close()
    }

    private static func write(
        _ batch: Batch, of cluster: String, to writer: inout Writer
    ) throws(RotatedFile.Failure) {
        let written: UInt64 = try writtenIndex(of: cluster, &writer)
        if let start = batch.lines.first(where: { $0.index > written })?.start {
            try writer.file.append(start == 0 ? batch.bytes : Array(batch.bytes[start...]))
        }
        writer.writtenIndex = max(written, batch.lines.last?.index ?? 0)
    }

    /// Returns the log index in the file's last line, or 0 if the file is empty or that line
    /// belongs to another cluster.
    private static func writtenIndex(
        of cluster: String, _ writer: inout Writer
    ) throws(RotatedFile.Failure) -> UInt64 {
        if let index = writer.writtenIndex { return index }
        // Text after the last newline is a partial line left by a power failure.
        let lines = try writer.file.tail(maxBytes: tailBytes).split(
            separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false
        ).dropLast()
        let index: UInt64 = lines.last.flatMap { AuditLine.index(in: $0, of: cluster) } ?? 0
        writer.writtenIndex = index
        return index
    }
}

extension AuditLog.Settings {
    /// Returns nil if the audit log is disabled.
    init?(_ settings: RawSettings, dataDirectory: String) throws(StartupError) {
        path = settings.explicitValue("audit-file")?.text ?? "\(dataDirectory)/audit.jsonl"
        guard path != "none" else { return nil }
        maxBytes = Int(try settings.number("audit-file-bytes", in: 1_000_000...1_000_000_000_000))
        maxRotatedFiles = Int(try settings.number("audit-files", in: 0...1_000))
    }
}
