import Crypto
import EtcdBackup
import EtcdWire
import KVCore
import Logging
import MartletDurableLog
import MartletHTTP2
import MartletReplica
import MartletServiceProcess
import NIOCore

/// Runs downloads one at a time, because each writes the whole state to disk.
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

/// Serves one Maintenance.Snapshot request. It writes the current state to a temporary file in the
/// background, then streams the file followed by its SHA-256.
final class SnapshotDownload {
    private static let pieceBytes = 64 << 10
    /// The next chunk is delayed while this many bytes are unsent.
    private static let maxUnsentBytes = 1 << 20

    private let replica: ReplicaLoop
    private let connection: any ClientConnection
    private let stream: StreamID
    private var header: MemberStatus
    private let outbox: ClientOutbox
    private let account: ClientAccount
    private let queue: SnapshotDownloads
    private var hash = SHA256()
    private lazy var source = SnapshotSource(
        file: "download-\(stream.rawValue)-\(ObjectIdentifier(self).hashValue).tmp")
    private var holdsView = false
    private var lastSentAt = NIODeadline.now()
    private var size = 0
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
            case .success(true): write()
            case .success(false):
                queue.logger.warning(
                    "sending a snapshot that may lack recent writes: no quorum has confirmed it")
                write()
            case .failure(let failure):
                let refusal = RequestFailure(.staleBackup, detail: failure.detail)
                outbox.reject(stream, refusal, on: connection)
                connection.flush()
                queue.finished()
            }
        }
    }

    private func write() {
        header = replica.status
        let content: SnapshotSource.Content = takeContent()
        let guarded = NIOLoopBound(self, eventLoop: replica.loop)
        let loop = replica.loop
        replica.inBackground { [source] disk in
            let opened: SnapshotSource.Opened = source.open(content, on: &disk)
            loop.execute { guarded.value.written(opened) }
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

    private func written(_ opened: SnapshotSource.Opened) {
        size = opened.byteCount
        holdsView = opened.holdsView
        if !holdsView { reservedBytes = 0 }
        if let omitted = opened.omitted { log(omitted: omitted) }
        sendPiece(offset: 0)
    }

    private func sendPiece(offset: Int) {
        guard connection.isOpen else { return remove() }
        guard offset < size else { return sendHash() }
        let guarded = NIOLoopBound(self, eventLoop: replica.loop)
        let loop = replica.loop
        guard connection.unsentBytes(stream) < Self.maxUnsentBytes else {
            if holdsView || queue.hasWaiting, .now() - lastSentAt > RangeStreams.stallLimit {
                connection.reset(stream)
                connection.flush()
                return remove()
            }
            // Poll until the client has read enough.
            loop.scheduleTask(in: .milliseconds(5)) { guarded.value.sendPiece(offset: offset) }
            return
        }
        let count = min(Self.pieceBytes, size - offset)
        replica.inBackground { [source] disk in
            let piece = Result { () throws(DiskError) in
                try source.read(offset: offset, byteCount: count, on: &disk)
            }
            loop.execute { guarded.value.pieceRead(piece, offset: offset) }
        }
    }

    private func pieceRead(_ piece: Result<[UInt8], DiskError>, offset: Int) {
        switch piece {
        case .success(let bytes):
            hash.update(data: bytes)
            let end = offset + bytes.count
            guard send(bytes, remaining: size - end + SHA256.byteCount) else { return remove() }
            sendPiece(offset: end)
        case .failure(let error):
            remove()
            outbox.finish(stream, GRPCStatus(.internal, "\(error)"), on: connection)
            connection.flush()
        }
    }

    private func sendHash() {
        remove()
        if send(Array(hash.finalize()), remaining: 0) {
            queue.lastCompletionSeconds = WallClock.now / 1_000_000
        }
        outbox.finish(stream, .ok, on: connection)
        connection.flush()
    }

    /// Sends one chunk. Returns false if the stream is closed.
    private func send(_ blob: [UInt8], remaining: Int) -> Bool {
        var message = header.header()
        WireWriter.appendUInt64(2, UInt64(remaining), to: &message)
        WireWriter.appendBytes(3, blob[...], to: &message)
        WireWriter.appendString(4, Version.etcdAPI, to: &message)
        lastSentAt = .now()
        let isOpen = connection.sendMessage(stream, message)
        connection.flush()
        account.measure()
        return isOpen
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
