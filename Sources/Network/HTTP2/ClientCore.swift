import EtcdWire
import NIOCore

/// The client side of gRPC on an `Engine`. It validates response headers, and ends each call
/// exactly once.
package struct ClientCore: ~Copyable {
    /// An event that the owner must handle.
    package enum Event {
        /// All received bytes are consumed.
        case needsBytes
        /// A response message arrived.
        case message(StreamID, tag: UInt64, [UInt8])
        /// A call has ended, and no more events follow for its tag.
        case finished(tag: UInt64, Outcome)
        /// A stream's backlog of unsent bytes has fallen below the threshold.
        case drained(StreamID, tag: UInt64)
        /// The server's settings arrived, and may allow more streams.
        case settingsReceived
        /// The server accepts no new calls on this connection.
        case draining
        /// The server acknowledged a PING.
        case pingAcknowledged
        /// The connection has failed. Write the outbound bytes and close it.
        case failed(HTTP2ConnectionError)
    }

    /// How a call ended.
    package enum Outcome: Equatable {
        /// The server's status and extra trailers.
        case responded(GRPCStatus, trailers: [ResponseField])
        /// No complete response arrived.
        case failed(GRPCCallError)
    }

    package var engine: Engine<ResponseVerdict>
    /// Ended calls whose events are yet to be returned.
    private var finished = CircularBuffer<(tag: UInt64, outcome: Outcome)>()

    package init(limits: HTTP2Limits) {
        engine = Engine(role: .client, limits: limits, parse: ResponseVerdict.parse)
        engine.start()
    }

    /// Whether the server's concurrency limit allows another stream now.
    package var canOpenStream: Bool { engine.streams.count < engine.peerMaximumStreams }

    /// Returns the next event, or `.needsBytes` if there is none.
    package mutating func nextEvent() -> Event {
        while true {
            if let (tag, outcome) = finished.popFirst() { return .finished(tag: tag, outcome) }
            switch engine.nextEvent() {
            case .needsBytes: return .needsBytes
            case .opened: preconditionFailure("a server opened a stream")
            case .headers(let id, let tag, let verdict, let opening, let isEnd):
                handleHeaders(id, tag, verdict, opening: opening, isEnd: isEnd)
            case .message(let id, let tag, let message, let isLast):
                if isLast { finish(id, tag, .failed(Self.noTrailers)) }
                return .message(id, tag: tag, message)
            case .ended(let id, let tag): finish(id, tag, .failed(Self.noTrailers))
            case .violated(let id, let tag, let violation):
                engine.resetStream(id, .cancel)
                finish(
                    id, tag,
                    .failed(GRPCCallError(reach: .outcomeUnknown, status: violation.status)))
            case .reset(_, let tag, let code, _):
                return .finished(tag: tag, .failed(GRPCCallError(reset: code)))
            case .drained(let id, let tag): return .drained(id, tag: tag)
            case .goAway(let last, _):
                handleGoAway(last)
                return .draining
            case .settingsReceived: return .settingsReceived
            case .pingAcknowledged: return .pingAcknowledged
            case .failed(let error): return .failed(error)
            }
        }
    }

    private static var noTrailers: GRPCCallError {
        GRPCCallError(
            reach: .outcomeUnknown,
            status: GRPCStatus(.internal, "the response ended without a status"))
    }

    private mutating func handleHeaders(
        _ id: StreamID, _ tag: UInt64, _ verdict: ResponseVerdict, opening: Bool, isEnd: Bool
    ) {
        switch verdict {
        case .head:
            if isEnd { finish(id, tag, .failed(Self.noTrailers)) }
        case .interim:
            guard !isEnd, let slot = engine.streams.find(id.rawValue) else {
                return finish(id, tag, .failed(GRPCCallError(reset: .protocolError)))
            }
            engine.streams[slot].hasReceivedHeaders = false
        case .end(let status, let trailers):
            finish(id, tag, .responded(status, trailers: trailers))
        case .malformed:
            engine.resetStream(id, .protocolError)
            finish(id, tag, .failed(GRPCCallError(reset: .protocolError)))
        }
    }

    /// Ends a call. A stream that is still open is reset, because the server no longer reads from
    /// it.
    private mutating func finish(_ id: StreamID, _ tag: UInt64, _ outcome: Outcome) {
        engine.resetStream(id, .noError)
        finished.append((tag, outcome))
    }

    /// Streams above the last one that the server will serve were not processed (RFC 9113
    /// section 6.8).
    private mutating func handleGoAway(_ last: StreamID) {
        for slot in engine.streams.slotIndices.reversed() {
            guard slot < engine.streams.slotIndices.upperBound else { continue }
            let stream = (id: engine.streams[slot].id, tag: engine.streams[slot].tag)
            guard stream.id > last.rawValue else { continue }
            engine.removeStream(slot)
            finished.append((stream.tag, .failed(GRPCCallError(reset: .refusedStream))))
        }
    }
}
