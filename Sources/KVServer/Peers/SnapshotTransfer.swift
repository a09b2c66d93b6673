import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletSocketTransport
import NIOCore

/// The frames of a snapshot connection. After the welcome, the sender sends one header, the file's
/// chunks in order, and an empty frame. The receiver responds with one byte: 1 when the file is
/// durable, or 0 on failure.
enum SnapshotFrames {
    static let chunkBytes = 256 << 10
    /// The timeout for sending one chunk, or for the receiver's response after the last.
    static let progressTimeout = TimeAmount.seconds(60)

    /// Encodes the header: the leader's term, then the snapshot's index.
    static func header(term: Term, index: LogIndex) -> [UInt8] {
        var buffer = ByteBuffer()
        buffer.writeInteger(term, endianness: .little)
        buffer.writeInteger(index, endianness: .little)
        return [UInt8](buffer: buffer)
    }

    /// Returns nil if the frame is too short for a header.
    static func term(inHeader frame: [UInt8]) -> Term? {
        var buffer = ByteBuffer(bytes: frame)
        return buffer.readMultipleIntegers(endianness: .little, as: (Term, LogIndex).self)?.0
    }
}

/// Streams one snapshot file to a peer over a separate connection.
final class SnapshotSender {
    private let dialer: PeerDialer
    private var loop: SocketLoop { dialer.loop }
    private let disk: DiskThread
    private let snapshot: StoredSnapshot
    private let index: LogIndex
    private let term: Term
    private let hello: PeerHello
    private let progressTimeout: TimeAmount
    private let finished: (SnapshotDelivery) -> Void
    private var channel: Channel?
    private var isFinished = false
    private var progressTimer: Scheduled<Void>?

    init(
        file: String, index: LogIndex, term: Term, hello: PeerHello, dialer: PeerDialer,
        disk: DiskThread, progressTimeout: TimeAmount = SnapshotFrames.progressTimeout,
        finished: @escaping (SnapshotDelivery) -> Void
    ) {
        snapshot = StoredSnapshot(
            file: file, clusterID: hello.clusterID, pieceBytes: SnapshotFrames.chunkBytes)
        self.index = index
        self.term = term
        self.hello = hello
        self.dialer = dialer
        self.disk = disk
        self.progressTimeout = progressTimeout
        self.finished = finished
    }

    func start(to endpoint: Endpoint) {
        let guarded = NIOLoopBound(self, eventLoop: loop)
        // The kernel's timeout is longer, so that the sender's own fires first and reports the
        // cause.
        dialer.connect(to: endpoint, ackTimeout: progressTimeout * 2, callbacks)
            .whenFailure { guarded.value.finish(.failed("the peer is unreachable: \($0)")) }
    }

    func cancel() { finish(.failed("this member is no longer the leader")) }

    // The connection keeps the sender alive until it is closed.
    private var callbacks: PeerFrameHandler.Callbacks {
        PeerFrameHandler.Callbacks(
            active: { channel in
                // A hello would end the transfer that has replaced this one.
                guard !self.isFinished else { return channel.close(promise: nil) }
                self.channel = channel
                self.restartProgressTimer()
                self.write(self.hello.encoded())
            },
            frame: { _, frame in self.handleFrame(frame) },
            malformed: { _, reason in
                self.finish(.failed("the peer sent a malformed frame: \(reason)"))
            },
            inactive: { _ in self.finish(.failed("the connection was lost")) })
    }

    private func write(_ payload: [UInt8]) {
        channel?.writeAndFlush(PeerFraming.frame(payload), promise: nil)
    }

    private var isStreaming = false

    private func handleFrame(_ frame: [UInt8]) {
        if isStreaming {
            let isTaken = frame.first == 1
            finish(
                isTaken ? .delivered : .failed("the peer could not store it; see the peer's log"))
            return
        }
        switch PeerWelcome(frame) {
        case .welcome:
            isStreaming = true
            write(SnapshotFrames.header(term: term, index: index))
            sendPiece()
        case .removed: finish(.failed("this member was removed from the cluster"))
        case .rejected(let reason): finish(.failed("the peer rejected it: \(reason)"))
        case nil: finish(.failed("the server at the peer URL is not a Martlet member"))
        }
    }

    /// Reads a chunk in the background and sends it. The next chunk is read once this one is
    /// written.
    private func sendPiece() {
        let guarded = NIOLoopBound(self, eventLoop: loop)
        let loop = loop
        disk.submit { [snapshot] disk in
            let piece = Result { () throws(LogError) in try snapshot.nextPiece(from: &disk) }
            loop.execute { guarded.value.pieceRead(piece) }
        }
    }

    private func pieceRead(_ result: Result<[UInt8], LogError>) {
        guard let channel, !isFinished else { return }
        let piece: [UInt8]
        switch result {
        case .success(let bytes): piece = bytes
        case .failure(let error):
            finish(SnapshotDelivery(error))
            return
        }
        restartProgressTimer()
        let guarded = NIOLoopBound(self, eventLoop: loop)
        channel.writeAndFlush(PeerFraming.frame(piece))
            .whenSuccess {
                // An empty chunk marks the end of the file.
                if !piece.isEmpty { guarded.value.sendPiece() }
            }
    }

    /// Restarts the progress timeout, so that a peer that vanished without closing its connection
    /// cannot block the transfer forever.
    private func restartProgressTimer() {
        progressTimer?.cancel()
        let guarded = NIOLoopBound(self, eventLoop: loop)
        progressTimer = loop.scheduleTask(in: progressTimeout) { [progressTimeout] in
            let seconds = Double(progressTimeout.nanoseconds) / 1e9
            guarded.value.finish(.failed("the transfer made no progress for \(seconds) s"))
        }
    }

    private func finish(_ delivery: SnapshotDelivery) {
        guard !isFinished else { return }
        isFinished = true
        progressTimer?.cancel()
        channel?.close(promise: nil)
        // An open descriptor would keep the file's disk space, and hide a new file of its name.
        disk.submit { disk in disk.closeAll() }
        finished(delivery)
    }
}
