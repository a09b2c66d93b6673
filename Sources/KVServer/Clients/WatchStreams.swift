import EtcdWire
import KVCore
import MartletHTTP2
import MartletReplica
import NIOCore

/// Gives each watch request a `WatchStream`.
final class WatchStreams: RequestHandler {
    private let replica: ReplicaLoop
    private let outbox: ClientOutbox
    private let drainedBytes: Int

    init(replica: ReplicaLoop, outbox: ClientOutbox, drainedBytes: Int) {
        self.replica = replica
        self.outbox = outbox
        self.drainedBytes = drainedBytes
    }

    func begin(
        _ method: RPCMethod, _ stream: StreamID, _ head: RequestHead,
        on connection: any ClientConnection
    ) -> UInt64 {
        let session: ClientSession = connection.session
        let watch = WatchStream(
            stream, of: session, replica: replica, outbox: outbox, drainedBytes: drainedBytes)
        session.watches[stream] = watch
        return watch.id
    }

    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        session.watches[stream]?.received(message)
    }

    func cancel(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) -> Bool {
        replica.closeWatch(tag.number)
        return false
    }

    func drained(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        session.watches[stream]?.drained()
    }
}

/// A client's watch stream. It stays open after a half-close, until the client cancels it or
/// disconnects.
final class WatchStream: ReplicaWatcher {
    /// The stream pauses above this many unsent bytes, and later catches up from the history.
    private static let maxUnsentBytes = 1 << 20
    private static let stepBytes: Int = 256 << 10
    private static let stepInterval: TimeAmount = .microseconds(100)

    private let stream: StreamID
    private let session: ClientSession
    private let replica: ReplicaLoop
    private let outbox: ClientOutbox
    /// The lower pause threshold that applies while memory is scarce.
    private let drainedBytes: Int
    /// The stream's ID in the replica. It is set once, during initialization.
    private(set) var id: WatchStreamID = 0
    private var isPaused = false
    private var backlog = WatchBacklog()
    /// The bytes charged to the memory budget for the backlog.
    private var reservedBytes: Int = 0
    private var hasEnded: Bool = false
    private(set) var isDismissed: Bool = false
    private var step: Scheduled<Void>?

    init(
        _ stream: StreamID, of session: ClientSession, replica: ReplicaLoop, outbox: ClientOutbox,
        drainedBytes: Int
    ) {
        self.stream = stream
        self.session = session
        self.replica = replica
        self.outbox = outbox
        self.drainedBytes = drainedBytes
        id = replica.openWatch(for: self)
        replica.submit(.watchOpened(id, session.account.id))
    }

    /// Submits a client's watch request to the replica.
    func received(_ message: [UInt8]) {
        replica.submit(.watch(id, message, session.principal(on: stream)))
    }

    /// Sends a message to the client, and pauses the stream if the client falls behind.
    func watched(_ message: WatchMessage) {
        session.traffic.sentBytes &+= UInt64(message.byteCount)
        if message.rest.isEmpty, backlog.isEmpty {
            session.connection.sendMessage(stream, message.head)
            outbox.add(session)
            // A stream with more than `drainedBytes` unsent always gets a `drained` call later.
            let limit: Int = session.account.isUnderPressure ? drainedBytes : Self.maxUnsentBytes
            guard session.connection.unsentBytes(stream) > limit else { return }
        } else {
            backlog.append(message)
            reserveBacklog()
            scheduleStep()
        }
        guard !isPaused else { return }
        isPaused = true
        replica.submitAfterPolling(.watchPaused(id))
    }

    /// Resumes the stream after the client has read nearly all buffered bytes.
    func drained() {
        guard backlog.isEmpty else { return scheduleStep() }
        guard isPaused else { return }
        isPaused = false
        replica.submitAfterPolling(.watchResumed(id))
    }

    /// Schedules the next backlog step. It uses a timer, so that the loop polls its sockets between
    /// steps.
    private func scheduleStep() {
        guard step == nil else { return }
        step = replica.loop.assumeIsolated().scheduleTask(in: Self.stepInterval) { [self] in
            step = nil
            guard session.connection.tag(of: stream) != nil else { return }
            if hasDrained {
                backlog.send(Self.stepBytes, on: stream, of: session.connection)
                reserveBacklog()
                outbox.add(session)
                outbox.send()
            }
            if hasDrained { drained() }
        }
    }

    private var hasDrained: Bool { session.connection.unsentBytes(stream) <= drainedBytes }

    /// Sends the rest of the backlog before the stream ends, because a gRPC status cannot be sent
    /// within a message. Converting the rest for a JSON client would block the loop, so that
    /// connection is closed instead.
    func endBacklog() {
        hasEnded = true
        reserveBacklog()
        guard session.connection.tag(of: stream) != nil, !session.connection.isTranscoding else {
            return
        }
        backlog.send(.max, on: stream, of: session.connection)
    }

    /// Frees the stream's memory if its client has fallen behind. The client then resumes the watch.
    func endIfLagging(on connection: GRPCServerConnection) {
        guard !hasEnded, !backlog.isEmpty || !hasDrained else { return }
        let failure: RequestFailure = .overdrawnWatch
        outbox.requestObserver.ended(
            .watch, failure.loggedStatus, detail: failure.detail, stream, on: connection)
        replica.closeWatch(id)
        connection.refuse(stream)
        session.forget(stream)
    }

    private func reserveBacklog() {
        let held: Int = hasEnded ? 0 : backlog.heldBytes
        session.account.chargeBacklog(held - reservedBytes)
        reservedBytes = held
    }

    func watchFailed(_ failure: RequestFailure) {
        session.rejectAndForget(stream, failure)
    }

    /// Fails the stream, once its watches have what they need to resume at another member.
    func dismiss(_ error: EtcdError) {
        isDismissed = true
        replica.submit(.watchDismissed(id, error))
    }
}
