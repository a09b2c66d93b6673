import Glibc
import Logging
import NIOCore
import NIOHTTP1
import Release
import SecureTransport
import ServiceProcess
import SocketTransport

/// Sends spans to a collector over HTTP, on a separate thread.
///
/// `@unchecked Sendable`: mutable state is accessed only on that thread.
final class TraceExporter: @unchecked Sendable {
    /// The reason why an export failed.
    struct Failure: Error {
        var reason: String
        /// The minimum delay before a retry; nil if the failure is not retryable.
        var retryAfter: TimeAmount?
    }

    /// The maximum attempts per batch. The backoff doubles each time and totals under half a
    /// minute.
    private static let maxAttempts = 5
    private static let initialBackoff = TimeAmount.seconds(1)
    private static let maxBackoff = TimeAmount.seconds(30)

    private let settings: TraceSettings
    private let loop: SocketLoop
    private let logger: Logger
    /// Loaded on first use, so that unreadable TLS files only cause spans to be dropped.
    private var tls: TLSSource?
    private var isFailing = false

    /// Creates the exporter and starts its thread.
    init(_ settings: TraceSettings, logger: Logger) {
        self.settings = settings
        self.logger = logger
        loop = SocketLoop(idlePolling: .zero)
    }

    /// Exports the spans of these requests, and returns the number that the collector rejected.
    func export(_ calls: [TracedRequest]) -> EventLoopFuture<UInt64> {
        let promise = loop.makePromise(of: UInt64.self)
        loop.execute { [self] in
            let offset = WallClock.now * 1_000 &- NIODeadline.now().uptimeNanoseconds
            let request = TraceRequest(
                resource: settings.resource, spans: calls.flatMap(\.spans), clockOffset: offset)
            send(request.body(settings.encoding), tries: 1, promise)
        }
        return promise.futureResult
    }

    private func send(_ body: [UInt8], tries: Int, _ promise: EventLoopPromise<UInt64>) {
        post(body).whenComplete { [self] result in
            switch result {
            case .success(let rejected):
                logStateChange(nil)
                promise.succeed(rejected)
            case .failure(let error):
                let failure = error as? Failure
                logStateChange(failure?.reason ?? "\(error)")
                guard tries < Self.maxAttempts, let wanted = failure?.retryAfter else {
                    return promise.fail(error)
                }
                // Jitter keeps the members from all retrying at once when the collector recovers.
                let usual = Self.initialBackoff.nanoseconds << (tries - 1)
                let pause = max(.nanoseconds(usual / 100 * .random(in: 50...150)), wanted)
                loop.scheduleTask(in: min(pause, Self.maxBackoff)) { [self] in
                    send(body, tries: tries + 1, promise)
                }
            }
        }
    }

    private func post(_ body: [UInt8]) -> EventLoopFuture<UInt64> {
        do throws(TLSFileError) {
            if let options = settings.tls, tls == nil {
                tls = try TLSSource(options, isServer: false)
            }
            return CollectorRequest.post(body, settings, tls?.current, on: loop)
        } catch {
            return loop.makeFailedFuture(Failure(reason: "\(error)", retryAfter: .zero))
        }
    }

    /// Logs one line when exports start to fail, and one when they recover.
    private func logStateChange(_ reason: String?) {
        defer { isFailing = reason != nil }
        let metadata: Logger.Metadata = ["collector": "\(settings.host):\(settings.port)"]
        if let reason, !isFailing {
            logger.warning(
                "cannot export spans to the trace collector; dropping them when the queue is full",
                metadata: metadata.merging(["cause": "\(reason)"]) { $1 })
        } else if reason == nil, isFailing {
            logger.notice("the trace collector accepts spans again", metadata: metadata)
        }
    }
}

/// One export request. Each uses a new connection, because exports are seconds apart.
///
/// `@unchecked Sendable`: used on the exporter's event loop only.
private final class CollectorRequest: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    /// The response body is truncated at about this size.
    private static let maxResponseBytes = 64 << 10
    /// The HTTP statuses that the OTLP specification defines as retryable.
    private static let retryableStatuses: Set<UInt> = [429, 502, 503, 504]

    private let body: [UInt8]
    private let settings: TraceSettings
    private let promise: EventLoopPromise<UInt64>
    private var head: HTTPResponseHead?
    private var responseBody: [UInt8] = []
    private var limit: Scheduled<Void>?

    static func post(
        _ body: [UInt8], _ settings: TraceSettings, _ tls: TLSMaterial?, on loop: SocketLoop
    ) -> EventLoopFuture<UInt64> {
        let call = CollectorRequest(body, settings, loop.makePromise())
        SocketConnector.connect(
            host: settings.host, port: settings.port, timeout: settings.timeout,
            ackTimeout: settings.timeout, loop: loop
        ) { channel in
            if let tls {
                channel.secure()
                try addTLSClient(
                    tls, host: settings.host, to: channel, limit: settings.timeout
                ) { result in
                    if case .failure(let failure) = result { call.fail("\(failure)") }
                }
            }
            try channel.pipeline.syncOperations.addHandlers([
                HTTPRequestEncoder(), ByteToMessageHandler(HTTPResponseDecoder()), call,
            ])
        }.whenFailure { call.fail("\($0)") }
        return call.promise.futureResult
    }

    private init(
        _ body: [UInt8], _ settings: TraceSettings, _ promise: EventLoopPromise<UInt64>
    ) {
        self.body = body
        self.settings = settings
        self.promise = promise
    }

    func channelActive(context: ChannelHandlerContext) {
        let host = settings.host.contains(":") ? "[\(settings.host)]" : settings.host
        var headers = HTTPHeaders([
            ("host", "\(host):\(settings.port)"), ("content-length", "\(body.count)"),
            (
                "content-type",
                settings.encoding == .json ? "application/json" : "application/x-protobuf"
            ), ("user-agent", "martlet/\(Release.version)"), ("connection", "close"),
        ])
        for header in settings.headers { headers.add(name: header.name, value: header.text) }
        let head = HTTPRequestHead(
            version: .http1_1, method: .POST, uri: settings.path, headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        context.write(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: body)))), promise: nil)
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
        let channel = context.channel
        limit = context.eventLoop.scheduleTask(in: settings.timeout) { [self] in
            fail("no response within \(settings.timeout.nanoseconds / 1_000_000) ms")
            channel.close(promise: nil)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): self.head = head
        case .body(let piece):
            if responseBody.count < Self.maxResponseBytes {
                responseBody.append(contentsOf: piece.readableBytesView)
            }
        case .end:
            if let head { handleResponse(head) }
            context.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        fail("\(error)")
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        fail("the connection closed without a response")
        context.fireChannelInactive()
    }

    private func handleResponse(_ head: HTTPResponseHead) {
        limit?.cancel()
        if (200..<300).contains(head.status.code) {
            promise.succeed(CollectorResponse.rejectedSpans(responseBody, settings.encoding))
        } else if Self.retryableStatuses.contains(head.status.code) {
            let seconds = head.headers.first(name: "retry-after").flatMap(Int64.init) ?? 0
            fail(
                "the collector responded with \(head.status)",
                retryAfter: .seconds(min(max(seconds, 0), 3_600)))
        } else {
            fail("the collector responded with \(head.status)", retryAfter: nil)
        }
    }

    private func fail(_ reason: String, retryAfter: TimeAmount? = .zero) {
        limit?.cancel()
        promise.fail(TraceExporter.Failure(reason: reason, retryAfter: retryAfter))
    }
}
