import EtcdWire
import HTTP2
import Replica

/// What is on its way to clients: one write per connection for everything that a turn of the replica
/// answered.
final class ClientOutbox {
    /// Names node, cause and remedy beside an error.
    static let detailTrailer = "martlet-detail"

    private let nodeName: String
    let journal: CallJournal
    @exclusivity(unchecked) private var sessions: [ClientSession] = []
    /// The array that `sessions` changes places with while it is sent.
    @exclusivity(unchecked) private var spare: [ClientSession] = []

    init(nodeName: String, journal: CallJournal) {
        self.nodeName = nodeName
        self.journal = journal
    }

    /// The session has something to send at the end of this turn.
    func add(_ session: ClientSession) {
        guard !session.isInOutbox else { return }
        session.isInOutbox = true
        sessions.append(session)
    }

    /// Sends what the turn brought.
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

    /// Ends a stream with an error, and notes it.
    func refuse(
        _ stream: StreamID, _ failure: RequestFailure, on connection: any ClientConnection
    ) {
        note(stream, failure.loggedStatus, detail: failure.detail, on: connection)
        tell(stream, failure, on: connection)
    }

    /// Ends a stream after everything sent before, and notes it.
    func finish(_ stream: StreamID, _ status: GRPCStatus, on connection: any ClientConnection) {
        note(stream, status, on: connection)
        connection.finish(stream, status)
    }

    private func note(
        _ stream: StreamID, _ status: GRPCStatus, detail: String = "",
        on connection: any ClientConnection
    ) {
        // One that is gone was noted when its client gave it up.
        guard let tag = connection.tag(of: stream) else { return }
        journal.ended(StreamTag(bits: tag).method, status, detail: detail, stream, on: connection)
    }

    /// Ends a stream with an error. Clients match the status text literally; node, cause and remedy
    /// travel beside it.
    func tell(
        _ stream: StreamID, _ failure: RequestFailure, on connection: any ClientConnection
    ) {
        var trailers: [(name: String, value: String)] = []
        if !failure.detail.isEmpty {
            trailers.append((Self.detailTrailer, "node \(nodeName): \(failure.detail)"))
        }
        connection.finish(stream, GRPCStatus(failure.error), trailers: trailers)
    }
}
