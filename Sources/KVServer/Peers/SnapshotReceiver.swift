import KVCore
import Logging
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import NIOCore

/// Receives one snapshot from a peer, and passes its chunks to a thread that stores and decodes them.
final class SnapshotReceiver {
    /// Reading from the peer pauses while this many bytes wait for the thread.
    private static let maxQueuedBytes: Int = 4 << 20

    private let channel: Channel
    private let disk: DiskThread
    private let snapshot: IncomingSnapshot
    private let finished: (LoadedSnapshot, Term) -> Void
    private let logger: Logger
    /// The sender's term, once its header has arrived.
    private var term: Term?
    private var queuedBytes: Int = 0 {
        didSet {
            let hasRoom: Bool = queuedBytes < Self.maxQueuedBytes
            guard hasRoom != (oldValue < Self.maxQueuedBytes) else { return }
            channel.setOption(.autoRead, value: hasRoom).whenComplete { _ in }
        }
    }
    private var isFinished = false

    init(
        channel: Channel, disk: DiskThread, clusterID: UInt64, limits: StoreLimits, logger: Logger,
        finished: @escaping (LoadedSnapshot, Term) -> Void
    ) {
        self.channel = channel
        self.disk = disk
        self.logger = logger
        self.finished = finished
        snapshot = IncomingSnapshot(clusterID: clusterID, limits: limits)
    }

    func received(_ frame: [UInt8]) {
        guard !isFinished else { return }
        guard let term else {
            term = SnapshotFrames.term(inHeader: frame)
            if term == nil { channel.close(promise: nil) }
            return
        }
        if frame.isEmpty {
            complete(term: term)
        } else {
            append(frame)
        }
    }

    private func append(_ chunk: [UInt8]) {
        let guarded = NIOLoopBound(self, eventLoop: channel.eventLoop)
        let count: Int = chunk.count
        queuedBytes += count
        disk.submit { [snapshot] disk in
            let result = Result { () throws(LogError) in try snapshot.append(chunk, on: &disk) }
            guarded.eventLoop.execute {
                guarded.value.queuedBytes -= count
                if case .failure(let error) = result { guarded.value.fail(error) }
            }
        }
    }

    private func complete(term: Term) {
        let guarded = NIOLoopBound(self, eventLoop: channel.eventLoop)
        disk.submit { [snapshot] disk in
            let result = Result { () throws(LogError) in try snapshot.finish(on: &disk) }
            guarded.eventLoop.execute { guarded.value.loaded(result, term: term) }
        }
    }

    private func loaded(_ result: Result<LoadedSnapshot?, LogError>, term: Term) {
        switch result {
        case .success(let snapshot):
            // The file has its name even if the sender has gone, so the replica must hear of it.
            guard let snapshot else { return }
            isFinished = true
            finished(snapshot, term)
            respond(1)
        case .failure(let error): fail(error)
        }
    }

    private func fail(_ error: LogError) {
        guard !isFinished else { return }
        isFinished = true
        logger.warning("cannot store the snapshot from the leader: \(error.cause); it will retry")
        respond(0)
    }

    private func respond(_ status: UInt8) {
        channel.writeAndFlush(PeerFraming.frame([status]), promise: nil)
    }

    /// Frees an unfinished snapshot, on the thread because that takes as long as its size.
    func connectionClosed() {
        guard !isFinished else { return }
        isFinished = true
        disk.submit { [snapshot] disk in snapshot.discard(on: &disk) }
    }

    /// Aborts the transfer because a newer one replaces it.
    func abandon() {
        connectionClosed()
        channel.close(promise: nil)
    }
}
