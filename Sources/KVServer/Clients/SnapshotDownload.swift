import Crypto
import DurableLog
import EtcdWire
import HTTP2
import NIOCore
import Replica

/// Runs downloads one at a time, because each writes the whole state to disk.
final class SnapshotDownloads {
    private var isRunning: Bool = false
    private var waiting: [SnapshotDownload] = []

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
    private let queue: SnapshotDownloads
    private var hash = SHA256()
    private lazy var source = SnapshotSource(
        file: "download-\(stream.rawValue)-\(ObjectIdentifier(self).hashValue).tmp")
    private var holdsView = false
    private var lastSentAt = NIODeadline.now()
    private var size = 0

    init(
        replica: ReplicaLoop, connection: any ClientConnection, stream: StreamID,
        outbox: ClientOutbox, queue: SnapshotDownloads
    ) {
        self.outbox = outbox
        self.queue = queue
        self.replica = replica
        self.connection = connection
        self.stream = stream
        header = replica.status
    }

    var isWanted: Bool { connection.isOpen && connection.tag(of: stream) != nil }

    func start() {
        header = replica.status
        let job = replica.snapshotJob()
        let guarded = NIOLoopBound(self, eventLoop: replica.loop)
        let loop = replica.loop
        replica.inBackground { [source] disk in
            let result = Result { () throws(DiskError) in try source.open(job, on: &disk) }
            loop.execute { guarded.value.written(result) }
        }
    }

    private func written(_ result: Result<(byteCount: Int, holdsView: Bool), DiskError>) {
        switch result {
        case .success(let opened):
            (size, holdsView) = opened
            sendPiece(offset: 0)
        case .failure(let error):
            remove()
            outbox.finish(stream, GRPCStatus(.internal, "\(error)"), on: connection)
            connection.flush()
        }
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
        _ = send(Array(hash.finalize()), remaining: 0)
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
        return isOpen
    }

    private func remove() {
        replica.inBackground { [source] disk in source.close(on: &disk) }
        queue.finished()
    }
}
