import EtcdWire
import MartletHTTP2
import MartletReplica

/// Batches output to clients, so that all responses from one turn of the replica take one write per
/// connection.
final class ClientOutbox {
    /// The trailer that adds the member, the cause and the remedy to an error.
    static let detailTrailer = "martlet-detail"

    private let nodeName: String
    let requestObserver: RequestObserver
    let dismissed = DismissedAddresses()
    @exclusivity(unchecked) private var sessions: [ClientSession] = []
    /// Swapped with `sessions` during `send`, to reuse both buffers.
    @exclusivity(unchecked) private var spare: [ClientSession] = []

    init(nodeName: String, requestObserver: RequestObserver) {
        self.nodeName = nodeName
        self.requestObserver = requestObserver
    }

    /// Marks the session to be flushed at the end of this turn.
    func add(_ session: ClientSession) {
        guard !session.isInOutbox else { return }
        session.isInOutbox = true
        sessions.append(session)
    }

    /// Flushes the connections that have output from this turn.
    func send() {
        guard !sessions.isEmpty else { return }
        swap(&sessions, &spare)
        for session in spare {
            session.isInOutbox = false
            session.connection.flush()
            session.account.measure()
        }
        spare.removeAll(keepingCapacity: true)
    }

    /// Ends a stream with an error and records the outcome.
    func reject(
        _ stream: StreamID, _ failure: RequestFailure, on connection: any ClientConnection
    ) {
        recordOutcome(stream, failure.loggedStatus, detail: failure.detail, on: connection)
        sendError(stream, failure, on: connection)
    }

    /// Ends a stream after its queued output and records the outcome.
    func finish(_ stream: StreamID, _ status: GRPCStatus, on connection: any ClientConnection) {
        recordOutcome(stream, status, on: connection)
        connection.finish(stream, status)
    }

    private func recordOutcome(
        _ stream: StreamID, _ status: GRPCStatus, detail: String = "",
        on connection: any ClientConnection
    ) {
        // A closed stream was already recorded when its client cancelled it.
        guard let tag = connection.tag(of: stream) else { return }
        requestObserver.ended(
            StreamTag(bits: tag).method, status, detail: detail, stream, on: connection)
    }

    /// Ends a stream with an error. Clients match the status text literally, so the member, cause
    /// and remedy go in a separate trailer.
    func sendError(
        _ stream: StreamID, _ failure: RequestFailure, on connection: any ClientConnection
    ) {
        var trailers: [(name: String, value: String)] = []
        if !failure.detail.isEmpty {
            trailers.append((Self.detailTrailer, "member \(nodeName): \(failure.detail)"))
        }
        connection.finish(stream, GRPCStatus(failure.error), trailers: trailers)
    }
}
