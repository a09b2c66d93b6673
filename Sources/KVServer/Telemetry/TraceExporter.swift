import Glibc
import Logging
import MartletHTTP1Client
import MartletIPAddresses
import MartletRelease
import MartletSecureTransport
import MartletServiceProcess
import MartletSettings
import MartletSocketTransport
import NIOCore
import NIOHTTP1

/// Sends spans to a collector over HTTP, on a separate thread.
///
/// `@unchecked Sendable`: mutable state is accessed only on that thread.
final class TraceExporter: @unchecked Sendable {
    /// A response other than a success. Any other failure is retried.
    private struct Rejection: Error, CustomStringConvertible {
        var description: String
        /// The minimum delay before a retry; nil if the failure is not retryable.
        var retryAfter: TimeAmount?
    }

    /// The maximum attempts per batch. The backoff doubles each time and totals under half a
    /// minute.
    private static let maxAttempts = 5
    private static let initialBackoff = TimeAmount.seconds(1)
    private static let maxBackoff = TimeAmount.seconds(30)
    private static let maxResponseBytes: Int = 64 << 10
    /// The HTTP statuses that the OTLP specification defines as retryable.
    private static let retryableStatuses: Set<UInt> = [429, 502, 503, 504]

    private let settings: TraceSettings
    private let loop: SocketLoop
    private let logger: Logger
    /// Loaded on first use, so that unreadable TLS files only cause spans to be dropped.
    private var tls: TLSSource?
    private var isFailing = false

    private var authority: String { Authority.text(host: settings.host, port: settings.port) }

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
                logStateChange(cause(of: error))
                let retryAfter: TimeAmount? = (error as? Rejection).map(\.retryAfter) ?? .zero
                guard tries < Self.maxAttempts, let wanted = retryAfter else {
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

    /// Each export uses a new connection, because exports are seconds apart.
    private func post(_ body: [UInt8]) -> EventLoopFuture<UInt64> {
        do {
            if let options = settings.tls, tls == nil {
                tls = try TLSSource(options, isServer: false)
            }
        } catch {
            return loop.makeFailedFuture(error)
        }
        let response = loop.makePromise(of: HTTP1Response.self)
        SocketConnector.connect(
            host: settings.host, port: settings.port, timeout: settings.timeout,
            ackTimeout: settings.timeout, loop: loop
        ) { [self] channel in
            if let tls {
                channel.secure()
                try addTLSClient(
                    tls.current, host: settings.host, to: channel, limit: settings.timeout
                ) { result in
                    if case .failure(let failure) = result { response.fail(failure) }
                }
            }
            try request(body).send(on: channel, deadline: .now() + settings.timeout)
                .cascade(to: response)
            response.futureResult.whenComplete { _ in channel.close(promise: nil) }
        }.cascadeFailure(to: response)
        return response.futureResult.flatMapThrowing { [self] in try rejectedSpans(in: $0) }
    }

    private func request(_ body: [UInt8]) -> HTTP1Request {
        var headers: HTTPHeaders = [
            "host": authority,
            "content-type": settings.encoding == .json
                ? "application/json" : "application/x-protobuf",
            "user-agent": "martlet/\(Release.version)",
        ]
        for header in settings.headers { headers.add(name: header.name, value: header.text) }
        return HTTP1Request(
            HTTPRequestHead(version: .http1_1, method: .POST, uri: settings.path, headers: headers),
            body: body, maxResponseBytes: Self.maxResponseBytes)
    }

    private func rejectedSpans(in response: HTTP1Response) throws(Rejection) -> UInt64 {
        let status: HTTPResponseStatus = response.head.status
        if (200..<300).contains(status.code) {
            return CollectorResponse.rejectedSpans(response.body, settings.encoding)
        }
        let seconds = response.head.headers.first(name: "retry-after").flatMap(Int64.init) ?? 0
        throw Rejection(
            description: "the collector responded with \(status)",
            retryAfter: Self.retryableStatuses.contains(status.code)
                ? .seconds(min(max(seconds, 0), 3_600)) : nil)
    }

    private func cause(of error: any Error) -> String {
        guard case HTTP1Failure.timedOut = error else { return "\(error)" }
        return "no response within \(GoDuration.text(rounding: Duration(settings.timeout)))"
    }

    /// Logs one line when exports start to fail, and one when they recover.
    private func logStateChange(_ reason: String?) {
        defer { isFailing = reason != nil }
        let metadata: Logger.Metadata = ["collector": "\(authority)"]
        if let reason, !isFailing {
            logger.warning(
                "cannot export spans to the trace collector; dropping them when the queue is full",
                metadata: metadata.merging(["cause": "\(reason)"]) { $1 })
        } else if reason == nil, isFailing {
            logger.notice("the trace collector accepts spans again", metadata: metadata)
        }
    }
}
