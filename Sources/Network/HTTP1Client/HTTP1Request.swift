import MartletIPAddresses
import NIOCore
import NIOHTTP1
import NIOPosix

/// One HTTP/1.1 request on a connection of its own, with a bounded response.
package struct HTTP1Request: Sendable {
    package private(set) var head: HTTPRequestHead
    private let body: [UInt8]
    /// A longer response body is truncated.
    let maxResponseBytes: Int
    /// How long to wait for the body after the head. By default, until the timeout.
    package var bodyWait: TimeAmount?

    /// Creates a request. It sets the headers `connection` and `content-length` itself.
    package init(_ head: HTTPRequestHead, body: [UInt8] = [], maxResponseBytes: Int) {
        self.head = head
        self.body = body
        self.maxResponseBytes = maxResponseBytes
        self.head.headers.replaceOrAdd(name: "connection", value: "close")
        self.head.headers.remove(name: "transfer-encoding")
        self.head.headers.remove(name: "content-length")
        if !body.isEmpty || ![.GET, .HEAD, .DELETE, .CONNECT, .TRACE].contains(head.method) {
            self.head.headers.add(name: "content-length", value: "\(body.count)")
        }
    }

    /// Sends a GET request. The timeout applies to the connection and to the response.
    ///
    /// - Parameter prepare: adds the handlers below HTTP, such as TLS.
    /// - Throws: `HTTP1Failure`, or the error of the channel or of the response's parser.
    package static func get(
        _ path: String, host: String, port: Int, maxResponseBytes: Int, timeout: TimeAmount,
        on eventLoops: any EventLoopGroup,
        prepare: @escaping @Sendable (any Channel) throws -> Void = { _ in }
    ) async throws -> HTTP1Response {
        let headers: HTTPHeaders = ["host": Authority.text(host: host, port: port)]
        let request = HTTP1Request(
            HTTPRequestHead(version: .http1_1, method: .GET, uri: path, headers: headers),
            maxResponseBytes: maxResponseBytes)
        let response: EventLoopFuture<HTTP1Response>
        do {
            response = try await ClientBootstrap(group: eventLoops).connectTimeout(timeout)
                .connect(host: host, port: port) { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try prepare(channel)
                        return try request.send(on: channel, deadline: .now() + timeout)
                            .always { _ in channel.close(promise: nil) }
                    }
                }
        } catch {
            throw HTTP1Failure.noConnection(error)
        }
        return try await response.get()
    }

    /// Sends the request once `channel` becomes active. Call it from the channel's initializer,
    /// after adding TLS, and close the channel after the response.
    package func send(on channel: any Channel, deadline: NIODeadline) throws
        -> EventLoopFuture<HTTP1Response>
    {
        var configuration = HTTPRequestEncoder.Configuration()
        configuration.automaticallySetFramingHeaders = false
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHandler(HTTPRequestEncoder(configuration: configuration))
        let promise = channel.eventLoop.makePromise(of: HTTP1Response.self)
        try pipeline.addHandler(HTTP1Exchange(self, deadline: deadline, promise))
        return promise.futureResult
    }

    var parts: [HTTPClientRequestPart] {
        [.head(head), .body(.byteBuffer(ByteBuffer(bytes: body))), .end(nil)]
    }
}

/// A response, of which at least the head has arrived.
package struct HTTP1Response: Sendable {
    package let head: HTTPResponseHead
    package var body: [UInt8] = []
    /// False if the body was truncated by a limit or by the end of the connection.
    package var isComplete: Bool = false
}

/// The reason why a request got no response.
package enum HTTP1Failure: Error, CustomStringConvertible {
    case noConnection(any Error)
    case timedOut
    case closed

    package var description: String {
        switch self {
        case .noConnection(let error): "\(error)"
        case .timedOut: "no response in time"
        case .closed: "the connection closed without a response"
        }
    }
}
