/// The application side of a gRPC server. All methods are called on the connection's event loop.
/// The service responds through the connection, immediately or later, but always on that loop.
///
/// One service object usually serves all connections of an event loop. A stream's events arrive in
/// this order: `requestStarted`, any number of `messageReceived`, and at most one `requestEnded`.
/// `streamCancelled` can end the sequence at any point before the service has finished the stream.
public protocol GRPCService: AnyObject {
    /// A client has connected.
    func connectionOpened(_ connection: GRPCServerConnection)

    /// A request has started. The service returns a tag of its choice, such as a method or an
    /// index, which is passed to every later event of the stream. If the service finishes the
    /// stream here, no more events follow.
    func requestStarted(
        _ stream: StreamID, _ head: RequestHead, on connection: GRPCServerConnection
    ) -> UInt64

    /// A complete message has arrived. `isLast` is true if the client half-closed the stream with
    /// it, in which case `requestEnded` is not called.
    func messageReceived(
        _ stream: StreamID, tag: UInt64, _ message: [UInt8], isLast: Bool,
        on connection: GRPCServerConnection)

    /// The client has half-closed the stream, after its last message or without sending one.
    func requestEnded(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection)

    /// The client has cancelled the request or violated the protocol on it. The stream is closed.
    func streamCancelled(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection)

    /// The stream's unsent bytes have fallen to `HTTP2Limits.drainedBytes` after being above it.
    func streamDrained(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection)

    /// All events of one read have been delivered. Responses sent before this method returns share
    /// one write.
    func readBatchComplete(on connection: GRPCServerConnection)

    /// The client has caused a connection error. It receives the reason in a GOAWAY, and
    /// `connectionClosed` follows.
    func connectionFailed(_ connection: GRPCServerConnection, _ error: HTTP2ConnectionError)

    /// The connection is closed, and its unfinished requests have already been cancelled. No more
    /// events follow.
    func connectionClosed(_ connection: GRPCServerConnection)
}
