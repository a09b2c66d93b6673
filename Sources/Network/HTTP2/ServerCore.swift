import EtcdWire
import NIOCore

/// The server side of gRPC on an `Engine`. It validates request headers and rejects unsupported
/// requests itself, so the owner sees only valid requests and their messages.
package struct ServerCore: ~Copyable {
    /// An event that the owner must handle.
    package enum Event {
        /// All received bytes are consumed.
        case needsBytes
        /// A new request, which the owner should tag with `setTag`.
        case request(StreamID, RequestHead, isEnd: Bool)
        /// A request message. `isLast` is true if the client ended the stream with it.
        case message(StreamID, tag: UInt64, [UInt8], isLast: Bool)
        /// The client ended the stream, and its last message was already delivered.
        case ended(StreamID, tag: UInt64)
        /// The request ended before the owner finished its response.
        case cancelled(StreamID, tag: UInt64)
        /// A stream's backlog of unsent bytes has fallen below the threshold.
        case drained(StreamID, tag: UInt64)
        /// The connection has failed. Write the outbound bytes and close it.
        case failed(HTTP2ConnectionError)
    }

    package var engine: Engine<RequestVerdict>
    /// Whether the peer's dynamic table holds the fields of a successful response.
    private var hasIndexedResponseFields = false

    package init(limits: HTTP2Limits, acceptsPlainHTTP: Bool = false) {
        let maximumBytes = limits.maximumHeaderListBytes
        engine = Engine(role: .server, limits: limits) { fields, opening in
            RequestVerdict.parse(
                fields, opening: opening, maximumBytes: maximumBytes,
                acceptsPlainHTTP: acceptsPlainHTTP)
        }
        engine.start()
    }

    /// Sets the tag that the stream's later events carry.
    package mutating func setTag(_ id: StreamID, _ tag: UInt64) {
        guard let slot = engine.streams.find(id.rawValue) else { return }
        engine.streams[slot].tag = tag
    }

    /// Returns whether the stream is open and the owner has not finished its response.
    func awaitsResponse(_ id: StreamID) -> Bool {
        engine.streams.find(id.rawValue).map { !engine.hasResponded($0) } ?? false
    }

    /// Returns the next event for the owner, after handling those that do not concern it.
    package mutating func nextEvent() -> Event {
        while true {
            switch engine.nextEvent() {
            case .needsBytes: return .needsBytes
            case .opened(let id, let verdict, let isEnd):
                if let event = open(id, verdict, isEnd: isEnd) { return event }
            case .headers(let id, let tag, let verdict, _, let isEnd):
                if let event = close(id, tag, verdict, isEnd: isEnd) { return event }
            case .message(let id, let tag, let message, let isLast):
                return .message(id, tag: tag, message, isLast: isLast)
            case .ended(let id, let tag): return .ended(id, tag: tag)
            case .violated(let id, let tag, let violation):
                abort(id, violation.status)
                return .cancelled(id, tag: tag)
            case .reset(let id, let tag, _, _): return .cancelled(id, tag: tag)
            case .drained(let id, let tag): return .drained(id, tag: tag)
            case .goAway, .settingsReceived, .pingAcknowledged: break
            case .failed(let error): return .failed(error)
            }
        }
    }

    private mutating func open(
        _ id: StreamID, _ verdict: RequestVerdict, isEnd: Bool
    ) -> Event? {
        switch verdict {
        case .accepted(let head, let promisedBodyBytes):
            if promisedBodyBytes >= 0 {
                guard !isEnd || promisedBodyBytes == 0 else { return resetMalformed(id) }
                if let slot = engine.streams.find(id.rawValue) {
                    engine.streams[slot].promisedBodyBytes = promisedBodyBytes
                }
            }
            if head.sendsGzip, let slot = engine.streams.find(id.rawValue) {
                engine.streams[slot].assembly.acceptsGzip = true
            }
            if head.isPlainHTTP, let slot = engine.streams.find(id.rawValue) {
                engine.streams[slot].assembly.isUnframed = true
            }
            return .request(id, head, isEnd: isEnd)
        case .rejected(let httpStatus, let status, let extra):
            engine.sendEnd(
                id,
                ResponseBlocks.trailersOnly(status, extra: extra, httpStatus: httpStatus))
            return nil
        case .malformed, .trailers:
            return resetMalformed(id)
        }
    }

    /// Ends a stream with the gRPC status for the client's violation. If output is pending, the
    /// stream is reset instead, because a status cannot follow a partial message.
    private mutating func abort(_ id: StreamID, _ status: GRPCStatus) {
        guard let slot = engine.streams.find(id.rawValue) else { return }
        if engine.streams[slot].unsent == nil, engine.streams[slot].owedBytes == 0 {
            finish(id, status, trailers: [])
        } else {
            engine.resetStream(id, .internalError)
        }
    }

    /// Resets a stream with a malformed request, which the owner has not seen.
    private mutating func resetMalformed(_ id: StreamID) -> Event? {
        engine.resetStream(id, .protocolError)
        do throws(HTTP2ConnectionError) {
            try engine.countStreamReset()
            return nil
        } catch {
            engine.fail(error)
            return .failed(error)
        }
    }

    /// Handles a header block after the body, which must be trailers that end the stream.
    private mutating func close(
        _ id: StreamID, _ tag: UInt64, _ verdict: RequestVerdict, isEnd: Bool
    ) -> Event? {
        guard case .trailers = verdict, isEnd else {
            engine.resetStream(id, .protocolError)
            return .cancelled(id, tag: tag)
        }
        return .ended(id, tag: tag)
    }

    // MARK: Responses

    /// Sends one response message. Returns false if the stream is closed.
    @discardableResult
    package mutating func sendMessage(
        _ id: StreamID, _ write: (inout ByteBuffer) -> Void
    ) -> Bool {
        engine.sendMessage(id, head: head, write)
    }

    /// Sends one response message from an array. Returns false if the stream is closed.
    @discardableResult
    package mutating func sendMessage(_ id: StreamID, _ message: [UInt8]) -> Bool {
        engine.sendMessage(id, head: head, message: message)
    }

    /// Begins a message that is sent in pieces. Returns false if the stream is closed.
    @discardableResult
    package mutating func beginMessage(_ id: StreamID, byteCount: Int) -> Bool {
        engine.beginMessage(id, head: head, byteCount: byteCount)
    }

    /// Responds with one message and status OK.
    package mutating func sendUnary(_ id: StreamID, _ message: [UInt8]) {
        let words: (head: [UInt8], end: [UInt8]) =
            if engine.hasLostPeerTable {
                (ResponseBlocks.head, ResponseBlocks.trailersOK)
            } else if hasIndexedResponseFields {
                ResponseBlocks.indexedResponse
            } else {
                ResponseBlocks.indexingResponse
            }
        if engine.sendAtOnce(id, head: words.head, message: message, end: words.end) {
            hasIndexedResponseFields = true
        } else {
            sendMessage(id) { $0.writeBytes(message) }
            // Use literal trailers, because the peer's table may change while they wait in the
            // queue.
            engine.sendEnd(id, ResponseBlocks.trailersOK)
        }
    }

    private var head: [UInt8] {
        hasIndexedResponseFields && !engine.hasLostPeerTable
            ? ResponseBlocks.indexedResponse.head : ResponseBlocks.head
    }

    /// The requests whose response the owner has not finished, with their tags.
    var pendingRequests: [(stream: StreamID, tag: UInt64)] {
        engine.streams.slotIndices
            .filter { engine.streams[$0].id != 0 && !engine.hasResponded($0) }
            .map { (StreamID(engine.streams[$0].id), engine.streams[$0].tag) }
    }

    /// Returns the reset code for a stream that can no longer end with its status.
    private static func resetCode(_ code: GRPCStatusCode) -> HTTP2ErrorCode {
        if code == .resourceExhausted { return .enhanceYourCalm }
        // A client whose deadline has passed reports CANCEL as an exceeded deadline.
        if code == .deadlineExceeded { return .cancel }
        return .internalError
    }

    /// Ends a response. In the middle of a message the stream is reset instead, because a status
    /// cannot follow a partial message.
    package mutating func finish(
        _ id: StreamID, _ status: GRPCStatus, trailers: [(name: String, value: String)]
    ) {
        guard let slot = engine.streams.find(id.rawValue) else { return }
        guard engine.streams[slot].owedBytes == 0 else {
            precondition(status.code != .ok, "status OK cannot follow a partial message")
            return engine.resetStream(id, Self.resetCode(status.code))
        }
        engine.sendEnd(
            id,
            engine.streams[slot].hasSentHeaders
                ? ResponseBlocks.trailers(status, extra: trailers)
                : ResponseBlocks.trailersOnly(status, extra: trailers))
    }
}

extension MessageViolation {
    /// The status sent to the message's sender, with grpc-go's texts.
    var status: GRPCStatus {
        switch self {
        case .compressed:
            GRPCStatus(
                .internal, "grpc: compressed flag set with identity or empty encoding")
        case .damaged:
            GRPCStatus(.internal, "grpc: failed to decompress the received message")
        case .invalidFlag:
            GRPCStatus(.internal, "grpc: received unexpected payload format")
        case .tooLarge(let bytes, let limit):
            GRPCStatus(
                .resourceExhausted,
                "grpc: received message larger than max (\(bytes) vs. \(limit))")
        case .tooManyAssemblyBytes:
            GRPCStatus(
                .resourceExhausted, "grpc: too many incomplete messages on one connection")
        case .overloaded:
            GRPCStatus(.tooManyRequests)
        case .truncated:
            GRPCStatus(.internal, "unexpected EOF")
        }
    }
}
