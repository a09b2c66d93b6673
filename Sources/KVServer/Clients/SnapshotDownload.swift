import EtcdBackup
import EtcdWire
import KVCore
import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletHTTP2
import MartletReplica
import MartletServiceProcess
import NIOCore

/// Runs downloads one at a time, because each may write the whole state to disk.
final class SnapshotDownloads {
    fileprivate let sendsEtcdFormat: Bool
    /// The most that an export charges to the memory budget. Throttling other clients would not
    /// free its index, so the index of a large store must not fill the budget by itself.
    fileprivate let maxReservedBytes: Int
    fileprivate let logger: Logger
    /// When the last complete snapshot was sent, in seconds since 1970; 0 before the first.
    fileprivate(set) var lastCompletionSeconds: UInt64 = 0
    private var isRunning: Bool = false
    private var waiting: [SnapshotDownload] = []

    init(sendsEtcdFormat: Bool, budgetBytes: Int, logger: Logger) {
        self.sendsEtcdFormat = sendsEtcdFormat
        self.logger = logger
        maxReservedBytes = budgetBytes / 4
    }

    var hasWaiting: Bool { waiting.contains(where: \.isWanted) }

    /// Queues a download. Returns false if the queue is full.
    func add(_ download: SnapshotDownload) -> Bool {
        waiting.removeAll { !$0.isWanted }
        guard waiting.count < Self.maxWaiting else { return false }
        waiting.append(download)
        if !isRunning { finished() }
        return true
    }

    static let maxWaiting: Int = 100

    fileprivate func finished() {
        waiting.removeAll { !$0.isWanted }
        isRunning = !waiting.isEmpty
        if isRunning { waiting.removeFirst().start() }
    }
}

/// Serves one Maintenance.Snapshot request. It streams the current state, followed by its SHA-256.
///
/// The bytes come from a view of the store, which costs little memory until a compaction wants to
/// free what it reads. The rest then goes to a file, so that a slow client holds nothing back.
final class SnapshotDownload {
    private enum Storage {
        case view
        case file
        /// The file could not be written.
        case viewOnly
    }

    private static let pieceBytes = 64 << 10
    private static let hashBytes: Int = 32
    /// The next chunk is delayed while this many bytes are unsent.
    private static let maxUnsentBytes = 1 << 20
    /// The pause between two checks of a client that has yet to read enough. It grows while that lasts.
    private static let pauses: ClosedRange<TimeAmount> = .milliseconds(1) ... .milliseconds(20)

    private let replica: ReplicaLoop
    private let connection: any ClientConnection
    private let stream: StreamID
    private var header: MemberStatus
    private let outbox: ClientOutbox
    private let account: ClientAccount
    private let queue: SnapshotDownloads
    private lazy var source = SnapshotSource(
        file: "download-\(stream.rawValue)-\(ObjectIdentifier(self).hashValue).tmp")
    private var storage: Storage = .view
    /// That of the view.
    private var compactedRevision: Int64 = 0
    private var lastSentAt = NIODeadline.now()
    /// The bytes that are not sent yet, with the hash.
    private var remainingBytes: Int = 0
    private var reservedBytes: Int = 0 {
        didSet { account.reserve(reservedBytes - oldValue) }
    }

    init(
        replica: ReplicaLoop, connection: any ClientConnection, stream: StreamID,
        outbox: ClientOutbox, account: ClientAccount, queue: SnapshotDownloads
    ) {
        self.outbox = outbox
        self.account = account
        self.queue = queue
        self.replica = replica
        self.connection = connection
        self.stream = stream
        header = replica.status
    }

    var isWanted: Bool { connection.isOpen && connection.tag(of: stream) != nil }

    func start() {
        replica.prepareBackup { [self] result in
            guard isWanted else { return queue.finished() }
            switch result {
            case .success(true): open()
            case .success(false):
                queue.logger.warning(
                    "sending a snapshot that may lack recent writes: no quorum has confirmed it")
                open()
            case .failure(let failure):
                let refusal = RequestFailure(.staleBackup, detail: failure.detail)
                outbox.reject(stream, refusal, on: connection)
                connection.flush()
                queue.finished()
            }
        }
    }

    private func open() {
        header = replica.status
        compactedRevision = replica.counts.compactedRevision
        let content: SnapshotSource.Content = takeContent()
        inBackground({ source, _ in source.open(content) }) { $0.opened($1) }
    }

    private func inBackground<Value: Sendable>(
        _ work: @escaping @Sendable (SnapshotSource, inout PosixDisk) -> Value,
        then completion: @escaping @Sendable (SnapshotDownload, Value) -> Void
    ) {
        let guarded = NIOLoopBound(self, eventLoop: replica.loop)
        replica.inBackground { [source, loop = replica.loop] disk in
            let value: Value = work(source, &disk)
            loop.execute { completion(guarded.value, value) }
        }
    }

    private func takeContent() -> SnapshotSource.Content {
        guard queue.sendsEtcdFormat else { return .martlet(replica.snapshotJob()) }
        let view: StoreView = replica.view()
        reservedBytes = min(EtcdExport.indexBytes(for: view), queue.maxReservedBytes)
        return .etcd(view)
    }

    private func log(omitted: ExtensionCounts) {
        queue.logger.info(
            "sending a snapshot in etcd's format, which cannot hold Martlet's extensions",
            metadata: [
                "validationRules": "\(omitted.validationRules)",
                "changeHistoryRecords": "\(omitted.changeHistoryRecords)",
                "lastWills": "\(omitted.lastWills)",
                "pendingConfirmations": "\(omitted.pendingConfirmations)",
            ])
    }

    private func opened(_ opened: SnapshotSource.Opened) {
        remainingBytes = opened.byteCount + Self.hashBytes
        if let omitted = opened.omitted { log(omitted: omitted) }
        proceed()
    }

    /// Whether the view, or the index of an export, takes memory that others need.
    private var holdsMemory: Bool {
        reservedBytes > 0 || replica.counts.compactedRevision != compactedRevision
    }

    private func proceed() {
        guard connection.isOpen else { return remove() }
        if storage == .view, holdsMemory {
            return inBackground({ $0.spill(to: &$1) }) { $0.spilled(hasSucceeded: $1) }
        }
        guard connection.unsentBytes(stream) < Self.maxUnsentBytes else { return waitForClient() }
        inBackground(
            { source, disk in Result { () throws(DiskError) in try source.read(on: &disk) } },
            then: { $0.chunkRead($1) })
    }

    private func spilled(hasSucceeded: Bool) {
        storage = hasSucceeded ? .file : .viewOnly
        if hasSucceeded { reservedBytes = 0 }
        proceed()
    }

    private func waitForClient() {
        let waited: TimeAmount = .now() - lastSentAt
        if storage == .viewOnly || queue.hasWaiting, waited > RangeStreams.stallLimit {
            return end(GRPCStatus(.resourceExhausted, stallMessage))
        }
        let pause: TimeAmount = min(max(waited, Self.pauses.lowerBound), Self.pauses.upperBound)
        let guarded = NIOLoopBound(self, eventLoop: replica.loop)
        replica.loop.scheduleTask(in: pause) { guarded.value.proceed() }
    }

    private var stallMessage: String {
        let seconds: Int64 = RangeStreams.stallLimit.nanoseconds / 1_000_000_000
        let cause: String =
            queue.hasWaiting
            ? "another backup was waiting" : "the member had no disk space to keep it"
        return
            "martlet: the snapshot was ended, because the client read nothing for \(seconds) s and "
            + "\(cause); save it again, to a destination that keeps up"
    }

    private func chunkRead(_ chunk: Result<[UInt8], DiskError>) {
        switch chunk {
        case .success(let bytes):
            guard send(bytes) else { return remove() }
            guard remainingBytes == 0 else { return proceed() }
            queue.lastCompletionSeconds = WallClock.now / 1_000_000
            end(.ok)
        case .failure(let error): end(GRPCStatus(.internal, "\(error)"))
        }
    }

    private func end(_ status: GRPCStatus) {
        remove()
        outbox.finish(stream, status, on: connection)
        connection.flush()
    }

    /// Sends a chunk in pieces. Returns false if the stream is closed.
    private func send(_ chunk: [UInt8]) -> Bool {
        defer {
            connection.flush()
            account.measure()
        }
        lastSentAt = .now()
        for start in stride(from: 0, to: chunk.count, by: Self.pieceBytes) {
            let piece: ArraySlice<UInt8> = chunk[start...].prefix(Self.pieceBytes)
            remainingBytes -= piece.count
            var message = header.header()
            WireWriter.appendUInt64(2, UInt64(remainingBytes), to: &message)
            WireWriter.appendBytes(3, piece, to: &message)
            WireWriter.appendString(4, Version.etcdAPI, to: &message)
            guard connection.isOpen, connection.sendMessage(stream, message) else { return false }
        }
        return true
    }

    private func remove() {
        reservedBytes = 0
        replica.inBackground { [source] disk in source.close(on: &disk) }
        queue.finished()
    }
}

extension EtcdError {
    /// `etcdctl snapshot save` has one endpoint, and would retry `UNAVAILABLE` there without end.
    fileprivate static let staleBackup = EtcdError(
        code: .aborted, message: "martlet: this member may lack recent writes; save from another")
}
