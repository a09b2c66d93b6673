import Glibc
import ArgumentParser
import MartletClientCommand
import MartletHTTP1Server
import MartletSettings
import MartletSocketTransport
import NIOCore
import NIOHTTP1
import NIOPosix

/// Serves `/readyz` and `/livez` until kvctl exits.
///
/// It has its own thread and reads only `ProbeStatus`, so neither the store nor a slow check can
/// delay a response. A connection gets one response. At the limit on connections, the oldest one is
/// closed, so clients that send nothing cannot keep a kubelet out or use up kvctl's descriptors.
enum ProbeServer {
    /// The argument of `--probes`.
    struct Address: ExpressibleByArgument, Sendable {
        let text: String
        let host: String
        let port: Int

        init?(argument: String) {
            let full: String = argument.hasPrefix(":") ? "[::]" + argument : argument
            guard let address = try? ServerAddress(full), address.isSecure != true,
                let port = address.port, port > 0
            else { return nil }
            text = argument
            host = address.host
            self.port = port
        }
    }

    private static let maxConnections: Int = 128
    private static let eventLoops: MultiThreadedEventLoopGroup = .init(numberOfThreads: 1)

    static func start(at address: Address, _ status: ProbeStatus) async throws(CommandFailure) {
        let loop: any EventLoop = eventLoops.next()
        let open = NIOLoopBoundBox.makeBoxSendingValue([any Channel](), eventLoop: loop)
        do {
            for local in try ListenAddress.all(host: address.host, port: address.port) {
                _ = try await ServerBootstrap(group: loop)
                    .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                    .childChannelInitializer { channel in
                        loop.makeCompletedFuture { try accept(channel, among: open, status) }
                    }
                    .bind(to: local).get()
            }
        } catch {
            let cause: String =
                (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
            throw CommandFailure(
                "cannot listen on \(address.text): \(cause); give --probes a free port of this machine"
            )
        }
    }

    private static func accept(
        _ channel: any Channel, among open: NIOLoopBoundBox<[any Channel]>, _ status: ProbeStatus
    ) throws {
        open.value.append(channel)
        channel.closeFuture.whenComplete { _ in open.value.removeAll { $0 === channel } }
        if open.value.count > maxConnections {
            let oldest: any Channel = open.value.removeFirst()
            oldest.close(promise: nil)
        }
        try channel.pipeline.syncOperations.addHandler(RequestLimit())
        try channel.pipeline.syncOperations.addHTTP1Server(ProbeResponder(status))
    }
}

/// Closes a connection that sends more than a probe needs.
private final class RequestLimit: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private var remainingBytes: Int = 16 << 10

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        remainingBytes -= unwrapInboundIn(data).readableBytes
        guard remainingBytes >= 0 else { return context.close(promise: nil) }
        context.fireChannelRead(data)
    }
}

/// Responds to any method, because balancers differ: HAProxy's default is OPTIONS.
private final class ProbeResponder: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let status: ProbeStatus

    init(_ status: ProbeStatus) { self.status = status }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .head(let request) = unwrapInboundIn(data) else { return }
        let (code, text) = response(to: request.uri.prefix { $0 != "?" })
        let body = ByteBuffer(string: text + "\n")
        let headers: HTTPHeaders = [
            "content-type": "text/plain", "content-length": "\(body.readableBytes)",
            "connection": "close",
        ]
        let head = HTTPResponseHead(version: .http1_1, status: code, headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        if request.method != .HEAD {
            context.write(wrapOutboundOut(.body(.byteBuffer(body))), promise: nil)
        }
        context.writeAndFlush(wrapOutboundOut(.end(nil))).whenComplete {
            [channel = context.channel] _ in channel.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    private func response(to path: Substring) -> (HTTPResponseStatus, String) {
        switch path {
        case "/readyz": status.isReady ? (.ok, "ok") : (.serviceUnavailable, "not ready")
        case "/livez": status.isLive ? (.ok, "ok") : (.serviceUnavailable, "the program hangs")
        default: (.notFound, "not found; use /readyz or /livez")
        }
    }
}
