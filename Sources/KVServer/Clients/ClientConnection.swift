import MartletHTTP2
import NIOCore

/// A client connection as the request handlers see it: either a gRPC connection with many streams,
/// or a single request of the JSON gateway.
///
/// Responses are buffered until `flush`. Output for a closed stream is dropped silently.
protocol ClientConnection: AnyObject {
    /// The `ClientSession`, while the connection is open.
    var attachment: AnyObject? { get set }
    /// False once nothing more can be sent.
    var isOpen: Bool { get }
    /// True when all output has been written to the socket, except output that is blocked on the
    /// client.
    var hasSentAll: Bool { get }

    /// The client's address; nil once the connection is closed.
    var remoteAddress: SocketAddress? { get }
    /// The arrival time of the latest message, in nanoseconds of the system clock.
    var lastReadNanoseconds: UInt64 { get }
    /// Total gRPC bytes received and sent.
    var receivedBytes: UInt64 { get }
    var sentBytes: UInt64 { get }

    /// Returns the unsent bytes of one stream, or 0 if it is closed. A stream whose backlog
    /// exceeded `HTTP2Limits.drainedBytes` is reported as drained when the backlog falls to that
    /// size.
    func unsentBytes(_ stream: StreamID) -> Int
    /// Returns the tag that the service stored with a stream, or nil if the stream is closed.
    func tag(of stream: StreamID) -> UInt64?
    func setTag(_ stream: StreamID, _ tag: UInt64)

    /// Responds with one message and status OK.
    func sendUnary(_ stream: StreamID, _ message: [UInt8])
    /// Whether messages are converted to another format. A streamed message in pieces must then go
    /// through `measureMessage` before `beginMessage`, because its converted size is sent first.
    var isTranscoding: Bool { get }
    func measureMessage(_ stream: StreamID, _ piece: [UInt8])
    /// Begins a message whose bytes follow in `continueMessage`. End a unary response with
    /// `finish`.
    @discardableResult
    func beginMessage(_ stream: StreamID, byteCount: Int) -> Bool
    @discardableResult
    func continueMessage(_ stream: StreamID, _ bytes: [UInt8]) -> Bool
    /// Sends one message of a streaming response. Returns false if the stream is closed.
    @discardableResult
    func sendMessage(_ stream: StreamID, _ message: [UInt8]) -> Bool
    /// Ends a response with a status, after all output that is already queued.
    func finish(
        _ stream: StreamID, _ status: GRPCStatus, trailers: [(name: String, value: String)])
    /// Resets a stream whose client has stopped reading.
    func reset(_ stream: StreamID)

    /// Sends the buffered output.
    func flush()
    /// Rejects new streams and lets open streams finish.
    func shutDownGracefully()
    /// Closes the connection immediately.
    func close()
}

extension ClientConnection {
    var session: ClientSession {
        guard let session = attachment as? ClientSession else {
            preconditionFailure("an open connection must have a session")
        }
        return session
    }

    func finish(_ stream: StreamID, _ status: GRPCStatus) { finish(stream, status, trailers: []) }
}

extension GRPCServerConnection: ClientConnection {
    var isTranscoding: Bool { false }
    func measureMessage(_ stream: StreamID, _ piece: [UInt8]) {}
}

/// Byte counters for the traffic between this member and its gRPC clients.
struct ClientTraffic {
    private(set) var receivedBytes: UInt64 = 0
    private(set) var sentBytes: UInt64 = 0

    mutating func add(_ connection: any ClientConnection) {
        receivedBytes += connection.receivedBytes
        sentBytes += connection.sentBytes
    }
}
