import Foundation
import MartletProcessSupport
import NIOCore
import NIOHTTP1
import NIOPosix
import Testing

/// An HTTP/1.1 connection to the JSON gateway.
final class GatewayClient {
    typealias Object = [String: Any]

    let channel: any Channel
    private var parts: AsyncStream<HTTPClientResponsePart>.AsyncIterator
    private var text: [UInt8] = []

    private final class Inbox: ChannelInboundHandler, Sendable {
        typealias InboundIn = HTTPClientResponsePart
        let parts: AsyncStream<HTTPClientResponsePart>.Continuation

        init(_ parts: AsyncStream<HTTPClientResponsePart>.Continuation) { self.parts = parts }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            parts.yield(unwrapInboundIn(data))
        }

        func channelInactive(context: ChannelHandlerContext) { parts.finish() }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            context.close(promise: nil)
        }
    }

    private init(_ channel: any Channel, _ parts: AsyncStream<HTTPClientResponsePart>) {
        self.channel = channel
        self.parts = parts.makeAsyncIterator()
    }

    static func connect(port: Int) async throws -> GatewayClient {
        let (parts, inbox) = AsyncStream.makeStream(of: HTTPClientResponsePart.self)
        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHTTPClientHandlers()
                    try channel.pipeline.syncOperations.addHandler(Inbox(inbox))
                }
            }.connect(host: "127.0.0.1", port: port).get()
        // Ends a test that hangs, but too late to satisfy a wait for the connection to close.
        channel.eventLoop.scheduleTask(in: TimeAmount(beyondHangLimit)) {
            channel.close(promise: nil)
        }
        return GatewayClient(channel, parts)
    }

    /// Sends a request. A `byteCount` larger than `body` leaves the request incomplete.
    func send(_ path: String, _ body: String, announcing byteCount: Int? = nil) async throws {
        let count = byteCount ?? body.utf8.count
        let head = HTTPRequestHead(
            version: .http1_1, method: .POST, uri: path,
            headers: ["host": "test", "content-length": "\(count)"])
        channel.write(HTTPClientRequestPart.head(head), promise: nil)
        channel.write(
            HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(string: body))), promise: nil)
        if count == body.utf8.count { channel.write(HTTPClientRequestPart.end(nil), promise: nil) }
        channel.flush()
    }

    /// Returns nil when the connection has closed.
    private func next() async -> HTTPClientResponsePart? {
        // Only one test at a time uses the iterator.
        var parts = parts
        defer { self.parts = parts }
        return await parts.next()
    }

    /// The status code of the next response.
    func status() async throws -> Int {
        guard case .head(let head)? = await next() else { throw ConnectionEnded() }
        return Int(head.status.code)
    }

    /// The next line of a streamed response, or nil at its end.
    func line() async throws -> Object? {
        var searched = 0
        while true {
            if let end = text[searched...].firstIndex(of: UInt8(ascii: "\n")) {
                defer { text.removeFirst(end + 1) }
                return try Self.object(text[..<end])
            }
            searched = text.count
            switch await next() {
            case .body(let bytes)?: text.append(contentsOf: bytes.readableBytesView)
            case .end?: return nil
            case .head?, nil: throw ConnectionEnded()
            }
        }
    }

    /// The `result` field of the next line.
    func result() async throws -> Object {
        let line = try #require(try await line())
        return try #require(line["result"] as? Object, "\(line)")
    }

    /// The complete body of the response.
    func body() async throws -> Object {
        while true {
            switch await next() {
            case .body(let bytes)?: text.append(contentsOf: bytes.readableBytesView)
            case .end?:
                defer { text = [] }
                return try Self.object(text[...])
            case .head?, nil: throw ConnectionEnded()
            }
        }
    }

    /// Sends a unary request and returns its response.
    func call(_ path: String, _ body: String = "") async throws -> (status: Int, body: Object) {
        try await send(path, body)
        return (try await status(), try await self.body())
    }

    func close() async { try? await channel.close() }

    private static func object(_ text: ArraySlice<UInt8>) throws -> Object {
        try #require(try JSONSerialization.jsonObject(with: Data(text)) as? Object)
    }

    /// The connection closed before the response was complete.
    struct ConnectionEnded: Error {}
}

/// Encodes text as Base64, as the gateway requires for keys and values.
func base64(_ text: String) -> String { Data(text.utf8).base64EncodedString() }
