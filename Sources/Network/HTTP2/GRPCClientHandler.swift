import EtcdWire
import NIOCore

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// The settings of a client connection.
public struct GRPCClientConfiguration: Sendable {
    /// The limits on the resources that the server can make the client use.
    public var limits: HTTP2Limits
    /// The value of the `:authority` header.
    public var authority: String
    /// Whether the connection uses TLS.
    public var isSecure: Bool
    /// The value of the `user-agent` header.
    public var userAgent: String
    /// The idle time after which a keepalive probe is sent; nil disables keepalive.
    public var keepaliveIntervalNanoseconds: Int64?
    /// The connection is closed if nothing arrives within this time after a keepalive probe.
    public var keepaliveTimeoutNanoseconds: Int64
    /// If nothing arrives within this shorter time after a probe, the connection drains, and the
    /// calls with `endsOnSilence` fail. The others go on, because the server may merely be busy.
    package var silenceNanoseconds: Int64 = .max
    /// Returns whether a new connection to the same address gets a response. If this one is still
    /// silent then, a load balancer has chosen another server.
    package var findsOtherServer: @Sendable () async -> Bool = { false }
    /// Called every few keepalive intervals during a long call, with a time at which its server was
    /// still there.
    package var confirmsServer: @Sendable (ContinuousClock.Instant) -> Void = { _ in }
    /// The maximum number of calls that are queued while the server allows no more streams.
    public var maximumWaitingCalls: Int

    /// Creates a configuration. Only the authority has no default.
    public init(
        authority: String, isSecure: Bool = false, userAgent: String = "martlet",
        limits: HTTP2Limits = HTTP2Limits(), keepaliveIntervalNanoseconds: Int64? = nil,
        keepaliveTimeoutNanoseconds: Int64 = 20_000_000_000, maximumWaitingCalls: Int = 10_000
    ) {
        self.limits = limits
        self.authority = authority
        self.isSecure = isSecure
        self.userAgent = userAgent
        self.keepaliveIntervalNanoseconds = keepaliveIntervalNanoseconds
        self.keepaliveTimeoutNanoseconds = keepaliveTimeoutNanoseconds
        self.maximumWaitingCalls = maximumWaitingCalls
    }
}

/// The client's SwiftNIO handler. Each connection has one, at the end of its pipeline.
final class GRPCClientHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Never
    typealias OutboundOut = ByteBuffer

    private let configuration: GRPCClientConfiguration
    private let ready: EventLoopPromise<Void>
    private var hasReceivedSettings: Bool = false
    private var core: ClientCore
    private var blocks: RequestBlocks
    private var context: ChannelHandlerContext?
    private var calls: [UInt64: ClientCall] = [:]
    /// Calls that wait until the server allows more streams, oldest first.
    private var waiting = CircularBuffer<UInt64>()
    /// Calls whose bytes are buffered but not yet flushed.
    private var unflushed: [UInt64] = []
    private var isFlushScheduled = false
    private var isFlushing = false
    private var isDispatching = false
    private var isReadDeferred = false
    /// Whether new calls are rejected because the server or the owner is closing the connection.
    private var isDraining = false
    private var closedReason: GRPCStatus?
    private var receivedAt: NIODeadline = .now()
    /// When the keepalive probe was sent; nil once anything has arrived after it.
    private var probedAt: NIODeadline?
    private var keepalive: Scheduled<Void>?
    /// The state at the last keepalive check; nil if no call was open.
    private var lastCheck:
        (time: ContinuousClock.Instant, oldestCall: UInt64, receivedAt: NIODeadline)?

    /// A connection without calls is probed this many times less often.
    private static let unusedIntervalFactor: Int64 = 4

    /// - Parameter ready: Completed by the server's first SETTINGS, or failed when the
    ///   connection ends.
    init(configuration: GRPCClientConfiguration, ready: EventLoopPromise<Void>) {
        self.configuration = configuration
        self.ready = ready
        core = ClientCore(limits: configuration.limits)
        blocks = RequestBlocks(
            authority: configuration.authority, isSecure: configuration.isSecure,
            userAgent: configuration.userAgent)
    }

    // MARK: Channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if context.channel.isActive { activate() }
    }

    func channelActive(context: ChannelHandlerContext) {
        activate()
        context.fireChannelActive()
    }

    private func activate() {
        flush()
        receivedAt = .now()
        checkKeepalive()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        end(GRPCStatus(.unavailable, "the connection is closed"))
    }

    func channelInactive(context: ChannelHandlerContext) {
        end(GRPCStatus(.unavailable, "the connection was lost"))
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // NIO describes its errors by the names of its own functions and enum cases.
        let cause = (error as? IOError).map { ": " + String(cString: strerror($0.errnoCode)) }
        end(GRPCStatus(.unavailable, "the connection was lost" + (cause ?? "")))
        context.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        receivedAt = .now()
        probedAt = nil
        core.engine.receive(unwrapInboundIn(data), nowNanoseconds: receivedAt.uptimeNanoseconds)
        dispatchEvents()
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        flush()
        context.fireChannelReadComplete()
    }

    func read(context: ChannelHandlerContext) {
        if core.engine.isWritable {
            context.read()
        } else {
            isReadDeferred = true
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        let isWritable = context.channel.isWritable
        core.engine.isWritable = isWritable
        if isWritable {
            flush()
            if isReadDeferred {
                isReadDeferred = false
                context.read()
            }
        }
        context.fireChannelWritabilityChanged()
    }

    // MARK: Calls

    /// Starts a call. Its receiver gets the outcome exactly once.
    func start(_ id: UInt64, _ call: ClientCall) {
        guard context != nil, closedReason == nil, !isDraining else {
            let status = closedReason ?? GRPCStatus(.unavailable, "the connection is draining")
            return deliver(.failed(GRPCCallError(reach: .neverSent, status: status)), to: call)
        }
        if let timeout = call.request.timeoutNanoseconds { scheduleTimeout(id, call, timeout) }
        calls[id] = call
        if waiting.isEmpty, core.canOpenStream {
            open(id, call)
        } else if waiting.count < configuration.maximumWaitingCalls {
            waiting.append(id)
        } else {
            let status = GRPCStatus(
                .resourceExhausted, "too many requests are waiting for the server")
            finish(id, .failed(GRPCCallError(reach: .neverSent, status: status)))
        }
    }

    private func scheduleTimeout(_ id: UInt64, _ call: ClientCall, _ nanoseconds: Int64) {
        let handler = NIOLoopBound(self, eventLoop: eventLoop)
        call.timeout = eventLoop.scheduleTask(in: .nanoseconds(nanoseconds)) {
            handler.value.abandon(id, GRPCStatus(.deadlineExceeded, "the deadline passed"))
        }
    }

    private var eventLoop: any EventLoop {
        guard let context else { preconditionFailure("the handler is not in a pipeline") }
        return context.eventLoop
    }

    private func open(_ id: UInt64, _ call: ClientCall) {
        // Metadata includes the token, which comes from the server and may contain any bytes.
        guard blocks.canEncode(call.request.metadata) else {
            let status = GRPCStatus(
                .invalidArgument, "the request has metadata that HTTP/2 cannot carry")
            return finish(id, .failed(GRPCCallError(reach: .neverSent, status: status)))
        }
        guard let stream = core.engine.openStream(tag: id) else {
            isDraining = true
            let status = GRPCStatus(.unavailable, "the connection has run out of stream IDs")
            return finish(id, .failed(GRPCCallError(reach: .neverSent, status: status)))
        }
        call.streamID = stream
        let block = blocks.block(
            path: call.request.path, metadata: call.request.metadata,
            timeoutNanoseconds: call.request.timeoutNanoseconds)
        switch call.receiver {
        case .unary:
            let message = call.message ?? []
            call.message = nil
            core.engine.sendMessage(stream, head: block, endStream: true) {
                $0.writeBytes(message)
            }
        case .stream:
            core.engine.sendHeaders(stream, block, endStream: false)
            while let message = call.waitingMessages.popFirst() {
                sendStreamMessage(message, call, stream)
            }
            if call.wantsEnd { core.engine.sendEnd(stream, []) }
        }
        unflushed.append(id)
        scheduleFlush()
    }

    /// Sends a message of a streaming call.
    func send(_ id: UInt64, _ message: [UInt8]) {
        guard let call = calls[id] else { return }
        guard let stream = call.streamID else {
            call.waitingMessages.append(message)
            return
        }
        sendStreamMessage(message, call, stream)
        scheduleFlush()
    }

    private func sendStreamMessage(_ message: [UInt8], _ call: ClientCall, _ stream: StreamID) {
        core.engine.sendMessage(stream, head: [], message: message)
        reportUnsent(call, stream, sent: message.count)
    }

    private func reportUnsent(_ call: ClientCall, _ stream: StreamID, sent: Int) {
        guard case .stream(let mailbox) = call.receiver else { return }
        let unsent =
            core.engine.streams.find(stream.rawValue)
            .map { core.engine.streams[$0].unsentBytes } ?? 0
        mailbox.sent(sent, unsentBytes: unsent)
    }

    /// Half-closes a streaming call.
    func finishSending(_ id: UInt64) {
        guard let call = calls[id] else { return }
        call.wantsEnd = true
        guard let stream = call.streamID else { return }
        core.engine.sendEnd(stream, [])
        scheduleFlush()
    }

    /// Returns flow-control credit for the bytes that a streaming call's reader has consumed,
    /// including message prefixes.
    func consume(_ id: UInt64, bytes: Int) {
        guard let stream = calls[id]?.streamID else { return }
        core.engine.consume(stream, bytes: bytes)
        scheduleFlush()
    }

    /// Cancels a call and fails it with `status`.
    func abandon(_ id: UInt64, _ status: GRPCStatus) {
        guard let call = calls[id] else { return }
        let reach = reach(of: call)
        if let stream = call.streamID { core.engine.resetStream(stream, .cancel) }
        finish(id, .failed(GRPCCallError(reach: reach, status: status)))
        scheduleFlush()
    }

    /// Returns whether the server may have processed a call. It cannot have if the call is still
    /// queued or was never flushed, or if part of a unary message still waits for the server's
    /// window.
    private func reach(of call: ClientCall) -> GRPCCallError.Reach {
        guard let stream = call.streamID, call.isFlushed else { return .neverSent }
        guard case .unary = call.receiver, let slot = core.engine.streams.find(stream.rawValue)
        else { return .outcomeUnknown }
        return core.engine.streams[slot].unsent == nil ? .outcomeUnknown : .neverSent
    }

    private func finish(_ id: UInt64, _ outcome: ClientCore.Outcome) {
        guard let call = calls.removeValue(forKey: id) else { return }
        deliver(outcome, to: call)
    }

    private func deliver(_ outcome: ClientCore.Outcome, to call: ClientCall) {
        call.timeout?.cancel()
        switch call.receiver {
        case .unary(let receiver): receiver.finish(outcome)
        case .stream(let mailbox): mailbox.finish(outcome)
        }
    }

    /// Opens streams for queued calls, as far as the server's concurrency limit allows.
    private func openWaiting() {
        while closedReason == nil, core.canOpenStream, !isDraining, let id = waiting.popFirst() {
            if let call = calls[id] { open(id, call) }
        }
    }

    /// Fails all queued calls when the connection starts draining.
    private func failWaiting() {
        while let id = waiting.popFirst() {
            let status = GRPCStatus(.unavailable, "the connection is draining")
            finish(id, .failed(GRPCCallError(reach: .neverSent, status: status)))
        }
    }

    // MARK: Events

    private func dispatchEvents() {
        guard !isDispatching else { return }
        isDispatching = true
        defer { isDispatching = false }
        while closedReason == nil {
            switch core.nextEvent() {
            case .needsBytes:
                openWaiting()
                return
            case .message(_, let tag, let message):
                guard let call = calls[tag] else { break }
                switch call.receiver {
                case .unary(let receiver): receiver.receive(message)
                case .stream(let mailbox): mailbox.receive(message)
                }
            case .finished(let tag, let outcome): finish(tag, outcome)
            case .drained(let stream, let tag):
                if let call = calls[tag] { reportUnsent(call, stream, sent: 0) }
            case .settingsReceived:
                hasReceivedSettings = true
                ready.succeed()
            case .pingAcknowledged: break
            case .draining:
                isDraining = true
                failWaiting()
            case .failed(let error):
                flush()
                let cause =
                    hasReceivedSettings
                    ? "the server violated the protocol: \(error.reason)"
                    : "the server's response is not HTTP/2"
                end(GRPCStatus(.unavailable, cause))
                context?.close(promise: nil)
            }
        }
    }

    /// Fails all remaining calls. Only the first invocation has an effect.
    private func end(_ reason: GRPCStatus) {
        guard closedReason == nil else { return }
        closedReason = reason
        ready.fail(GRPCCallError(reach: .neverSent, status: reason))
        keepalive?.cancel()
        let open = calls
        calls = [:]
        waiting.removeAll()
        for id in open.keys.sorted() {
            guard let call = open[id] else { continue }
            let error = GRPCCallError(reach: reach(of: call), status: reason)
            deliver(.failed(error), to: call)
        }
        context = nil
    }

    // MARK: Writing

    /// Schedules a flush, so that all calls started in one turn of the event loop share one write.
    private func scheduleFlush() {
        guard !isFlushScheduled, !isDispatching, context != nil else { return }
        isFlushScheduled = true
        let handler = NIOLoopBound(self, eventLoop: eventLoop)
        eventLoop.execute {
            handler.value.isFlushScheduled = false
            handler.value.flush()
        }
    }

    private func flush() {
        guard let context, context.channel.isActive, !isFlushing else { return }
        isFlushing = true
        openWaiting()
        repeat {
            core.engine.pump()
            guard core.engine.outbound.readableBytes > 0 else { break }
            for id in unflushed { calls[id]?.isFlushed = true }
            unflushed.removeAll(keepingCapacity: true)
            let bytes = core.engine.takeOutbound()
            context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
            core.engine.recycleOutbound(bytes)
        } while true
        isFlushing = false
        if !core.engine.drained.isEmpty { dispatchEvents() }
        if isDraining, calls.isEmpty { context.close(promise: nil) }
    }

    /// Rejects new calls, and closes the connection once the open ones have ended.
    func drain() {
        isDraining = true
        failWaiting()
        flush()
    }

    // MARK: Keepalive

    private func checkKeepalive() {
        guard let interval = configuration.keepaliveIntervalNanoseconds, closedReason == nil
        else { return }
        confirmServer()
        let now: NIODeadline = .now()
        let timeout: TimeAmount = .nanoseconds(configuration.keepaliveTimeoutNanoseconds)
        guard let probedAt else {
            let due: NIODeadline =
                receivedAt + .nanoseconds(interval)
                * (calls.isEmpty ? Self.unusedIntervalFactor : 1)
            guard now >= due else {
                return scheduleKeepalive(at: min(due, now + .nanoseconds(interval)))
            }
            // Every server acknowledges an empty SETTINGS frame (RFC 9113 section 6.5.3). etcd
            // disconnects a client that sends PINGs less than 5 s apart, or without a call.
            core.engine.outbound.writeSettingsFrame([])
            self.probedAt = now
            scheduleKeepalive(
                at: now + min(timeout, .nanoseconds(configuration.silenceNanoseconds)))
            return flush()
        }
        let status = GRPCStatus(.unavailable, "the server does not respond")
        guard now < probedAt + timeout else {
            let channel: (any Channel)? = context?.channel
            end(status)
            channel?.close(promise: nil)
            return
        }
        scheduleKeepalive(at: probedAt + timeout)
        for (id, call) in calls where call.request.endsOnSilence { abandon(id, status) }
        if calls.values.contains(where: \.request.endsForOtherServer) {
            eventLoop.makeFutureWithTask(configuration.findsOtherServer).assumeIsolated()
                .whenSuccess { [self] isFound in
                    guard isFound, self.probedAt == probedAt else { return }
                    for (id, call) in calls where call.request.endsForOtherServer {
                        abandon(id, status)
                    }
                }
        }
        drain()
    }

    /// Reports the time of the last check, because a paused process reads bytes long after they were
    /// sent. A call must have lasted since then, because a proxy answers probes without its server.
    private func confirmServer() {
        if let lastCheck, !isDraining, receivedAt > lastCheck.receivedAt,
            calls[lastCheck.oldestCall] != nil
        {
            configuration.confirmsServer(lastCheck.time)
        }
        lastCheck = calls.keys.min().map { (.now, $0, receivedAt) }
    }

    private func scheduleKeepalive(at deadline: NIODeadline) {
        let handler = NIOLoopBound(self, eventLoop: eventLoop)
        keepalive?.cancel()
        keepalive = eventLoop.scheduleTask(deadline: deadline) { handler.value.checkKeepalive() }
    }
}
