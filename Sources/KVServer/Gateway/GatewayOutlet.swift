import NIOCore
import NIOHTTP1

/// The transport of a gateway response: an HTTP exchange or a WebSocket.
protocol GatewayOutlet: AnyObject {
    /// The client's address; nil once the connection is closed.
    var remoteAddress: SocketAddress? { get }
    /// The account of the client's connection.
    var account: ClientAccount { get }
    /// The number of bytes not yet written to the socket.
    var unsentBytes: Int { get }
    /// Whether a slow client is exempt from the stall timeout, because the sender applies
    /// backpressure.
    var allowsSlowClient: Bool { get set }
    /// Called if the client disconnects before the response is complete.
    var clientDisconnected: () -> Void { get set }
    /// Called when most of the buffered output has been written to the socket.
    var becameWritable: () -> Void { get set }

    /// Sends a complete response.
    func respond(_ status: HTTPResponseStatus, json: [UInt8])
    /// Begins a response that is sent in chunks or WebSocket messages.
    func begin()
    func send(_ bytes: [UInt8], as part: ChunkPart)
    func flush()
    func end()
    /// Closes the connection, which signals to the client that the response is incomplete.
    func abort()
}

extension HTTPExchange: GatewayOutlet {
    func respond(_ status: HTTPResponseStatus, json: [UInt8]) { respond(status, json) }
    func begin() { begin(.ok, type: "application/json") }
}
