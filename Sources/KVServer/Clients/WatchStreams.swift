import EtcdWire
import HTTP2
import KVCore
import NIOCore
import Replica

/// A client's watch stream. It lives until the client cancels it or leaves: one that has finished
/// sending goes on listening.
final class WatchStream: ReplicaWatcher {
    /// Unsent bytes at which a stream is held back; its client catches up from history.
    private static let maxUnsentBytes = 1 << 20
    private static let stepBytes: Int = 256 << 10
    private static let stepInterval: TimeAmount = .microseconds(100)

    private let stream: StreamID
    private let session: ClientSession
    private let replica: ReplicaLoop
    private let outbox: ClientOutbox
    /// Unsent bytes at which it is held back already while the memory budget is under pressure.
    private let drainedBytes: Int
    /// Set once, right after it is made.
    private(set) var id: WatchStreamID = 0
    private var isPaused = false
    private var backlog: WatchBacklog = WatchBacklog()
    /// What the memory budget has been charged for the backlog.
    private var reservedBytes: Int = 0
    private var hasEnded: Bool = false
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
    }

    /// Takes a message of the client's.
    func received(_ message: [UInt8]) {
        replica.submit(.watch(id, message, session.principal(on: stream)))
    }

    /// Takes a message for the client; one that doesn't read makes the stream pause.
    func watched(_ message: WatchMessage) {
        session.traffic.sentBytes &+= UInt64(message.byteCount)
        if message.rest.isEmpty, backlog.isEmpty {
            session.connection.sendMessage(stream, message.head)
            outbox.add(session)
            // A stream that has more to send than `drainedBytes` is sure to be told as drained.
            let limit: Int = session.account.isUnderPressure ? drainedBytes : Self.maxUnsentBytes
            guard session.connection.unsentBytes(stream) > limit else { return }
        } else {
            backlog.append(message)
            reserveBacklog()
            scheduleStep()
        }
        guard !isPaused else { return }
        isPaused = true
        replica.submit(.watchPaused(id))
    }

    /// The client has taken nearly all it was given.
    func drained() {
        guard backlog.isEmpty else { return scheduleStep() }
        guard isPaused else { return }
        isPaused = false
        replica.submit(.watchResumed(id))
    }

    /// A timer rather than a task, so that the loop serves its sockets between the steps.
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

    /// The stream is about to end, and a gRPC status cannot be sent within a message. Converting the
    /// rest for a JSON client would hold the loop, so its connection is closed in that case.
    func endBacklog() {
        hasEnded = true
        reserveBacklog()
        guard session.connection.tag(of: stream) != nil, !session.connection.isTranscoding else {
            return
        }
        backlog.send(.max, on: stream, of: session.connection)
    }

    private func reserveBacklog() {
        let held: Int = hasEnded ? 0 : backlog.heldBytes
        session.account.reserve(held - reservedBytes)
        reservedBytes = held
    }

    func watchFailed(_ error: EtcdError) {
        session.forget(stream)
        session.refuse(stream, RequestFailure(error))
    }

    /// Ends it from this side.
    func fail(_ failure: RequestFailure) {
        replica.closeWatch(id)
        watchFailed(failure.error)
    }
}
