import Logging
import MartletHTTP1Server
import MartletHTTP2
import MartletJSONCoding
import MartletServiceProcess
import MartletSocketTransport
import NIOCore
import NIOHTTP1

/// Serves health probes during startup, reporting the member as alive but not ready.
///
/// The metrics URLs respond from the beginning. The client URLs respond only once the member has to
/// wait, so that in an ordinary startup an open client port still means that requests are served.
///
/// `@unchecked Sendable`: its state is used on its loop only.
final class StartupProbes: @unchecked Sendable {
    /// A connection carries one request, which must arrive within this time.
    private static let connectionLifetime = TimeAmount.seconds(10)

    private let clientEndpoints: [Endpoint]
    private let security: ConnectionSecurity
    private let openFiles: OpenFiles
    private let logger: Logger
    private var loop: SocketLoop { security.dialer.loop }
    private var listeners: [SocketListener] = []
    private var reason = "the member is starting"
    private var listensForClients = false
    private var isClosed = false

    init(
        _ configuration: ServerConfiguration, security: ConnectionSecurity, openFiles: OpenFiles,
        logger: Logger
    ) {
        clientEndpoints = configuration.listenClients + configuration.listenClientHTTP
        self.security = security
        self.openFiles = openFiles
        self.logger = logger
        loop.execute { self.listen(on: configuration.listenMonitoring) }
    }

    /// Publishes what the member is waiting for, unless it serves before `delay` has passed.
    func waiting(_ reason: String, after delay: TimeAmount = .zero) {
        loop.execute { self.reason = reason }
        loop.scheduleTask(in: delay) { [self] in
            guard !isClosed, !listensForClients else { return }
            listensForClients = true
            listen(on: clientEndpoints)
        }
    }

    /// Stops serving probes. Call it on the loop, immediately before the node listens on the same
    /// ports.
    func close() {
        isClosed = true
        for listener in listeners { listener.close() }
        listeners = []
    }

    private func listen(on endpoints: [Endpoint]) {
        do {
            listeners += try SocketListener.all(
                of: endpoints, backlog: 128, openFiles: openFiles, security: security.startupProbes,
                loop: loop, logger: logger
            ) { [self] channel in
                loop.scheduleTask(in: Self.connectionLifetime) { channel.close(promise: nil) }
                try channel.pipeline.syncOperations.addHandler(
                    ProtocolSniffer(
                        // A gRPC client fails over when its connection is closed.
                        http2: { _ in throw ChannelError.operationUnsupported },
                        http1: { [self] in
                            try $0.pipeline.syncOperations.addHTTP1Server(Responder(reason: reason))
                        }))
            }
        } catch {
            // The startup fails later with a remedy, when the node binds the same address.
            logger.debug("health probes are not served during startup: \(error)")
        }
    }

    private final class Responder: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart
        typealias OutboundOut = HTTPServerResponsePart

        private let reason: String
        private var hasResponded = false

        init(reason: String) { self.reason = reason }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            guard case .head(let request) = unwrapInboundIn(data), !hasResponded else { return }
            hasResponded = true
            let (isOK, type, body) = response(to: HTTPRequest(request, body: []))
            let head = HTTPResponseHead(
                version: .http1_1, status: isOK ? .ok : .serviceUnavailable,
                headers: [
                    "content-type": type, "content-length": "\(body.utf8.count)",
                    "connection": "close",
                ])
            context.write(wrapOutboundOut(.head(head)), promise: nil)
            if request.method != .HEAD {
                context.write(
                    wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: body)))), promise: nil)
            }
            context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
            context.channel.closeAfterWriting()
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            context.close(promise: nil)
        }

        private func response(to request: HTTPRequest) -> (isOK: Bool, type: String, body: String) {
            let text = "text/plain; charset=utf-8"
            let json = "application/json"
            switch request.path {
            case "/livez", "/livez/serializable_read": return (true, text, "ok\n")
            case "/health", "/actuator/health":
                // Installers that predate /livez use this as their liveness probe.
                let isOK = request["serializable"] == "true"
                let body = JSON.object([
                    ("health", .string("\(isOK)")), ("reason", .string(isOK ? "" : reason)),
                    ("status", .string(isOK ? "UP" : "DOWN")),
                    ("timestamp", .string(WallClock.text)),
                ])
                return (isOK, json, body.text + "\n")
            case let path where path.hasPrefix("/v3"):
                // 14 is gRPC's UNAVAILABLE, on which gateway clients try another member.
                let body = JSON.object([
                    ("error", .string(reason)), ("code", .integer(14)),
                    ("message", .string(reason)),
                ])
                return (false, json, body.text + "\n")
            default: return (false, text, "[-]startup failed: \(reason)\n")
            }
        }
    }
}
