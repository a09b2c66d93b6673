import EtcdJSON
import EtcdWire
import MartletHTTP2
import NIOCore
import NIOHTTP1

/// One JSON gateway request. `EtcdService` sees it as a connection with a single stream.
///
/// The outlet and the service retain it until the response is complete or the client disconnects.
final class GatewayRequest: ClientConnection {
    private static let stream = StreamID(1)

    private enum State: Equatable {
        /// No part of the response has been sent.
        case awaitingResponse
        /// A unary response is being sent in pieces.
        case inMessage
        /// A stream message is being sent in pieces, and `missingBytes` of its protobuf are still
        /// to come.
        case inResult(missingBytes: Int)
        /// Messages of a stream were sent, and more may follow.
        case streaming
        case over
    }

    private let method: RPCMethod
    private let response: MessageName
    private let outlet: any GatewayOutlet
    private let service: EtcdService
    private let drainedBytes: Int
    private var state = State.awaitingResponse
    private var pieces: StreamingTranscoder
    /// The JSON size so far of the stream message that is being measured.
    private var measuredBytes: Int = 0
    private var tag: UInt64 = 0
    /// Whether the backlog exceeds `drainedBytes`, so that the service must be notified when it
    /// drains.
    private var awaitsDrain = false
    var attachment: AnyObject?
    private(set) var lastReadNanoseconds: UInt64 = 0
    /// Gateway traffic does not count as gRPC traffic.
    let receivedBytes: UInt64 = 0
    let sentBytes: UInt64 = 0

    init(
        _ method: RPCMethod, answering response: MessageName, _ outlet: any GatewayOutlet,
        service: EtcdService, drainedBytes: Int
    ) {
        self.method = method
        self.response = response
        self.outlet = outlet
        self.service = service
        self.drainedBytes = drainedBytes
        pieces = StreamingTranscoder(response)
    }

    // MARK: - Request

    /// Starts the request in the service. Returns false if it has already ended, for example by a
    /// rejection.
    func open(metadata: [(name: String, value: String)]) -> Bool {
        let head: RequestHead
        switch RequestVerdict.forwarded(method, metadata: metadata) {
        case .accepted(let accepted, _): head = accepted
        case .rejected(_, let status, _):
            reject(status)
            return false
        case .malformed, .trailers:
            reject(GRPCStatus(.invalidArgument, "a header is not valid gRPC metadata"))
            return false
        }
        outlet.allowsSlowClient = method == .watch || method == .observe
        outlet.clientDisconnected = { [unowned self] in clientDisconnected() }
        outlet.becameWritable = { [unowned self] in notifyIfDrained() }
        service.connectionOpened(self, charging: outlet.account)
        tag = service.requestStarted(Self.stream, head, on: self)
        return isOpen
    }

    /// Passes the client's next message to the service.
    func receive(_ message: [UInt8], isLast: Bool) {
        guard isOpen else { return }
        lastReadNanoseconds = NIODeadline.now().uptimeNanoseconds
        service.messageReceived(Self.stream, tag: tag, message, isLast: isLast, on: self)
    }

    private func clientDisconnected() {
        guard isOpen else { return }
        service.streamCancelled(Self.stream, tag: tag, on: self)
        end()
    }

    /// Cancels the request and responds with an error, after malformed input from the client.
    func abort(_ status: GRPCStatus) {
        guard isOpen else { return }
        service.streamCancelled(Self.stream, tag: tag, on: self)
        finish(Self.stream, status, trailers: [])
    }

    /// Ends the request and drops the references to it.
    private func end() {
        state = .over
        outlet.clientDisconnected = {}
        outlet.becameWritable = {}
        service.connectionClosed(self)
        attachment = nil
    }

    // MARK: - Response

    /// Responds with an error.
    func reject(_ status: GRPCStatus, detail: String = "") {
        let error = GatewayError(status, detail: detail)
        var body: [UInt8] = []
        (method.isServerStreaming ? error.streamJSON : error.json).append(to: &body)
        outlet.respond(error.httpStatus, json: body)
    }

    func sendUnary(_ stream: StreamID, _ message: [UInt8]) {
        guard isOpen else { return }
        var body: [UInt8] = []
        do throws(WireError) {
            try response.appendJSON(message[...], to: &body)
            outlet.respond(.ok, json: body)
        } catch {
            reject(Self.transcodingFailure(error))
        }
        end()
    }

    func sendMessage(_ stream: StreamID, _ message: [UInt8]) -> Bool {
        guard isOpen else { return false }
        var chunk = Self.resultStart
        do throws(WireError) {
            try response.appendJSON(message[...], to: &chunk)
        } catch {
            finish(stream, Self.transcodingFailure(error), trailers: [])
            return false
        }
        chunk += Self.resultEnd
        if state == .awaitingResponse { outlet.begin() }
        state = .streaming
        send(chunk)
        return true
    }

    /// Some clients parse one document per chunk and others one per line, so each result is both a
    /// chunk and a line.
    private static let resultStart: [UInt8] = Array("{\"result\":".utf8)
    private static let resultEnd: [UInt8] = Array("}\n".utf8)

    var isTranscoding: Bool { true }

    func measureMessage(_ stream: StreamID, _ piece: [UInt8]) {
        guard isOpen else { return }
        var text: [UInt8] = []
        guard (try? pieces.append(piece, to: &text)) != nil else { return reset(stream) }
        measuredBytes += text.count
    }

    func beginMessage(_ stream: StreamID, byteCount: Int) -> Bool {
        guard isOpen else { return false }
        if state == .awaitingResponse { outlet.begin() }
        guard method.isServerStreaming else {
            state = .inMessage
            return true
        }
        var end: [UInt8] = []
        guard (try? pieces.end(to: &end)) != nil else {
            reset(stream)
            return false
        }
        let total: Int = Self.resultStart.count + measuredBytes + end.count + Self.resultEnd.count
        pieces = StreamingTranscoder(response)
        measuredBytes = 0
        state = .inResult(missingBytes: byteCount)
        send(Self.resultStart, as: .first(totalBytes: total))
        return true
    }

    func continueMessage(_ stream: StreamID, _ bytes: [UInt8]) -> Bool {
        guard isOpen else { return false }
        do throws(WireError) {
            try transcode(bytes)
        } catch {
            reset(stream)
            return false
        }
        return true
    }

    private func transcode(_ bytes: [UInt8]) throws(WireError) {
        var text: [UInt8] = []
        try pieces.append(bytes, to: &text)
        guard case .inResult(let missingBytes) = state else { return send(text) }
        guard bytes.count == missingBytes else {
            state = .inResult(missingBytes: missingBytes - bytes.count)
            return send(text, as: .middle)
        }
        try pieces.end(to: &text)
        pieces = StreamingTranscoder(response)
        state = .streaming
        send(text + Self.resultEnd, as: .last)
    }

    func finish(
        _ stream: StreamID, _ status: GRPCStatus, trailers: [(name: String, value: String)]
    ) {
        let detail = trailers.first { $0.name == ClientOutbox.detailTrailer }?.value ?? ""
        switch state {
        case .over: return
        case .awaitingResponse where status.code == .ok:
            outlet.begin()
            outlet.end()
        case .awaitingResponse: reject(status, detail: detail)
        case .inMessage:
            var text: [UInt8] = []
            // An error cannot follow a partial message.
            guard status.code == .ok, (try? pieces.end(to: &text)) != nil else {
                return reset(stream)
            }
            outlet.send(text, as: .whole)
            outlet.end()
        case .inResult: return reset(stream)
        case .streaming:
            if status.code != .ok {
                var chunk: [UInt8] = []
                GatewayError(status, detail: detail).streamJSON.append(to: &chunk)
                outlet.send(chunk + [UInt8(ascii: "\n")], as: .whole)
            }
            outlet.end()
        }
        end()
    }

    func reset(_ stream: StreamID) {
        outlet.abort()
        if isOpen { end() }
    }

    /// Returns the status for a response that cannot be converted to JSON, which indicates a server
    /// bug.
    private static func transcodingFailure(_ error: WireError) -> GRPCStatus {
        GRPCStatus(.internal, "cannot encode the response as JSON: \(error)")
    }

    // MARK: - Connection

    private func send(_ bytes: [UInt8], as part: ChunkPart = .whole) {
        outlet.send(bytes, as: part)
        if outlet.unsentBytes > drainedBytes { awaitsDrain = true }
    }

    func flush() {
        outlet.flush()
        // Until a flush, handlers such as TLS hold bytes that `send` could not count.
        if outlet.unsentBytes > drainedBytes { awaitsDrain = true }
        notifyIfDrained()
    }

    private func notifyIfDrained() {
        guard awaitsDrain, isOpen, outlet.unsentBytes <= drainedBytes else { return }
        awaitsDrain = false
        service.streamDrained(Self.stream, tag: tag, on: self)
    }

    var isOpen: Bool { state != .over }
    var remoteAddress: SocketAddress? { outlet.remoteAddress }
    var hasSentAll: Bool { outlet.unsentBytes == 0 }
    func unsentBytes(_ stream: StreamID) -> Int { outlet.unsentBytes }
    func tag(of stream: StreamID) -> UInt64? { isOpen ? tag : nil }
    func setTag(_ stream: StreamID, _ tag: UInt64) { self.tag = tag }

    /// Does nothing, because no further stream can begin on this connection.
    func shutDownGracefully() {}
    func close() { outlet.abort() }
}
