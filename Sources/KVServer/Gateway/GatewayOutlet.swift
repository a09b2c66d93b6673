import NIOCore
import NIOHTTP1

/// How a call's answer reaches its client: as the answer to a request, or over a WebSocket.
protocol GatewayOutlet: AnyObject {
    /// Where the client is; nil once the connection is gone.
    var remoteAddress: SocketAddress? { get }
    /// The common name in the client's certificate, if it showed one that is in order.
    var certificateName: String? { get }
    /// Bytes that the client has yet to take.
    var unsentBytes: Int { get }
    /// Whether the client may take its time: it is given no more than it has room for.
    var isPatient: Bool { get set }
    /// Called when the client has left before the answer was complete.
    var clientLeft: () -> Void { get set }
    /// Called when the socket has taken most of what it was given.
    var becameWritable: () -> Void { get set }

    /// Answers as a whole.
    func respond(_ status: HTTPResponseStatus, json: [UInt8])
    /// Begins an answer that comes in chunks, or in WebSocket messages.
    func begin()
    func send(_ bytes: [UInt8], as part: ChunkPart)
    func flush()
    func end()
    /// Closes the connection, so that the client knows that the answer isn't complete.
    func abort()
}

extension HTTPExchange: GatewayOutlet {
    func respond(_ status: HTTPResponseStatus, json: [UInt8]) { respond(status, json) }
    func begin() { begin(.ok, type: "application/json") }
}
