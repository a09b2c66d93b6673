import KVClient
import NIOCore
import NIOPosix
import Synchronization

/// Requests `/readyz` from a client port that failed a gRPC handshake. A member serves that path
/// while it is starting or waiting for its peers.
enum ReadinessProbe {
    enum Outcome: Equatable {
        case noConnection
        case silent
        /// The port responds or closes the connection, but gives no reason.
        case open
        case starting(reason: String)
    }

    private static let marker: String = "[-]startup failed: "
    private static let maxBytes: Int = 16 << 10

    /// The request is in plain text. A TLS port rejects it, which also shows that the process runs.
    static func run(_ endpoint: Endpoint, limit: TimeAmount, on eventLoops: any EventLoopGroup)
        async -> Outcome
    {
        let response = Collector()
        guard
            let channel = try? await ClientBootstrap(group: eventLoops).connectTimeout(limit)
                .channelInitializer({ $0.pipeline.addHandler(response) })
                .connect(host: endpoint.host, port: endpoint.port).get()
        else { return .noConnection }
        let deadline: NIODeadline = .now() + limit
        let timer = channel.eventLoop.scheduleTask(deadline: deadline) {
            channel.close(promise: nil)
        }
        defer { timer.cancel() }
        let request = "GET /readyz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n"
        channel.writeAndFlush(ByteBuffer(string: request), promise: nil)
        try? await channel.closeFuture.get()
        let lines = response.bytes.withLock { $0 }.split(separator: UInt8(ascii: "\n"))
        guard !lines.isEmpty || NIODeadline.now() < deadline else { return .silent }
        guard let line = lines.first(where: { $0.starts(with: marker.utf8) }) else { return .open }
        return .starting(reason: String(decoding: line.dropFirst(marker.utf8.count), as: UTF8.self))
    }

    private final class Collector: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        let bytes = Mutex<[UInt8]>([])

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let count: Int = bytes.withLock {
                $0 += unwrapInboundIn(data).readableBytesView
                return $0.count
            }
            if count > maxBytes { context.close(promise: nil) }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            context.close(promise: nil)
        }
    }
}
