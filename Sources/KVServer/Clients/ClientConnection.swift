import HTTP2
import NIOCore

/// A client's connection, as what serves its calls sees it: one with many streams that speaks gRPC, or
/// a single call of the JSON gateway.
///
/// Answers gather until `flush`. What is sent on a stream that is gone is dropped silently.
protocol ClientConnection: AnyObject {
    /// What `EtcdService` keeps for the connection.
    var attachment: AnyObject? { get set }
    /// The common name in the client's certificate, if it showed one that is in order.
    var certificateName: String? { get }
    /// False once nothing more can be sent.
    var isOpen: Bool { get }
    /// Bytes that the client has yet to take, and bytes of its incomplete requests.
    var bufferedBytes: (unsent: Int, partial: Int) { get }
    /// Stops or resumes reading from the client. Returns whether reading is now paused.
    func pauseReading(_ isPaused: Bool) -> Bool
    /// Starts or stops failing large requests before all of their bytes have arrived.
    func rejectLargeRequests(_ rejects: Bool)
    /// True when the socket has taken all but what waits for the client.
    var hasSentAll: Bool { get }

    /// Where the client is; nil once the connection is gone.
    var remoteAddress: SocketAddress? { get }
    /// When the latest message came, in nanoseconds of the system's clock.
    var lastReadNanoseconds: UInt64 { get }
    /// Bytes that came over gRPC, and left.
    var receivedBytes: UInt64 { get }
    var sentBytes: UInt64 { get }

    /// Bytes that wait on one stream; 0 when it is gone. A stream on which more than
    /// `HTTP2Limits.drainedBytes` waited is told as drained when it falls to that.
    func unsentBytes(_ stream: StreamID) -> Int
    /// The number that the service keeps with a stream; nil when the stream is gone.
    func tag(of stream: StreamID) -> UInt64?
    func setTag(_ stream: StreamID, _ tag: UInt64)

    /// Answers with one message and status OK.
    func sendUnary(_ stream: StreamID, _ message: [UInt8])
    /// Whether messages are converted to another format. A streamed message in pieces must then go
    /// through `measureMessage` before `beginMessage`, because its converted size is sent first.
    var isTranscoding: Bool { get }
    func measureMessage(_ stream: StreamID, _ piece: [UInt8])
    /// Begins a message whose bytes come with `continueMessage`. `finish` ends a unary answer.
    @discardableResult
    func beginMessage(_ stream: StreamID, byteCount: Int) -> Bool
    @discardableResult
    func continueMessage(_ stream: StreamID, _ bytes: [UInt8]) -> Bool
    /// Sends one message of a streamed answer. False when the stream is gone.
    @discardableResult
    func sendMessage(_ stream: StreamID, _ message: [UInt8]) -> Bool
    /// Ends an answer after everything sent before.
    func finish(
        _ stream: StreamID, _ status: GRPCStatus, trailers: [(name: String, value: String)])
    /// Ends a stream whose client takes nothing of what is sent.
    func reset(_ stream: StreamID)

    /// Sends what has gathered.
    func flush()
    /// Lets open streams end, and no others begin.
    func shutDownGracefully()
    /// Closes the connection at once.
    func close()
}

extension ClientConnection {
    func finish(_ stream: StreamID, _ status: GRPCStatus) { finish(stream, status, trailers: []) }
}

extension GRPCServerConnection: ClientConnection {
    var bufferedBytes: (unsent: Int, partial: Int) { (outputBytes, partialMessageBytes) }

    func pauseReading(_ isPaused: Bool) -> Bool {
        isReadingPaused = isPaused
        return isPaused
    }

    var isTranscoding: Bool { false }
    func measureMessage(_ stream: StreamID, _ piece: [UInt8]) {}
}

/// Bytes between this member and its gRPC clients.
struct ClientTraffic {
    private(set) var receivedBytes: UInt64 = 0
    private(set) var sentBytes: UInt64 = 0

    mutating func add(_ connection: any ClientConnection) {
        receivedBytes += connection.receivedBytes
        sentBytes += connection.sentBytes
    }
}
