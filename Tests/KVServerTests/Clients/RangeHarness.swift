import EtcdWire
import KVCore
import MartletHTTP2
import MartletProcessSupport
import MartletReplica
import NIOCore
import NIOEmbedded

@testable import KVServer

/// Connects one client to `RangeStreams`, without a network and on a simulated clock. The client
/// reads only when the test makes it.
final class RangeHarness {
    struct StreamEnded: Error {}

    /// The client's flow-control window for each stream.
    static let windowBytes = 65_535

    private let loop = NIOAsyncTestingEventLoop()
    private let channel: NIOAsyncTestingChannel
    private let service: RangeService
    private let socket = LateSocket()
    private var client: ClientCore
    private var blocks = RequestBlocks(authority: "test", isSecure: false, userAgent: "test")
    /// The server's output that the client has not read yet.
    private var unread: [ByteBuffer] = []
    private var messages: [UInt64: [UInt8]] = [:]
    private var outcomes: [UInt64: ClientCore.Outcome] = [:]
    private var asked: UInt64 = 0
    /// Closes the channel at the hang limit, so that a test that waits for bytes fails.
    private var watchdog: Task<Void, Never>?

    /// Creates a store with this many keys and connects a client to it.
    init(keys: Int) async throws {
        var limits = HTTP2Limits()
        limits.streamReceiveWindowBytes = Self.windowBytes
        client = ClientCore(limits: limits)
        service = try RangeService(keys: keys, loop: loop)
        channel = try await NIOAsyncTestingChannel(loop: loop) { [service, socket] channel in
            try channel.pipeline.syncOperations.addHandlers([
                socket, GRPCServerHandler(service: service),
            ])
        }
        try await channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).get()
        watchdog = Task { [channel] in
            guard (try? await Task.sleep(for: hangLimit)) != nil else { return }
            try? await channel.close()
        }
        try await send()
        // Exchange the connection prefaces.
        while let bytes: ByteBuffer = try await channel.readOutbound() {
            unread.append(bytes)
            try await read()
        }
    }

    /// Closes the connection and ends its open ranges.
    func close() async throws {
        watchdog?.cancel()
        try await channel.close()
        try await loop.executeInContext { [service] in service.ranges.close() }
        await loop.shutdownGracefully()
    }

    /// Advances the simulated clock.
    func advance(_ time: TimeAmount) async { await loop.advanceTime(by: time) }

    // MARK: - Client side

    /// Sends a range request, by default for all keys. Returns the request's number, starting at 1.
    func sendRange(_ request: RangeRequest = all, timeout: TimeAmount? = nil) async throws -> UInt64
    {
        var message: [UInt8] = []
        request.encode(into: &message)
        let block = blocks.block(
            path: "/etcdserverpb.KV/Range", metadata: [],
            timeoutNanoseconds: timeout?.nanoseconds)
        asked += 1
        guard let stream = client.engine.openStream(tag: asked) else { throw StreamEnded() }
        client.engine.sendMessage(stream, head: block, endStream: true) { $0.writeBytes(message) }
        try await send()
        return asked
    }

    /// Cancels a request by resetting its stream.
    func cancel(_ call: UInt64) async throws {
        client.engine.resetStream(StreamID(RangeService.stream(ofCall: call)), .cancel)
        try await send()
    }

    /// Waits until the server has sent this many bytes, without reading them.
    func await(bytes: Int) async throws {
        while unread.reduce(0, { $0 + $1.readableBytes }) < bytes {
            unread.append(try await channel.waitForOutboundWrite())
        }
    }

    /// Reads until the client sends a window update or the request ends.
    func readSome(of call: UInt64) async throws {
        while outcomes[call] == nil { if try await read() { return } }
    }

    /// Reads the server's next write. Returns true if the client sent frames in reply.
    @discardableResult
    private func read() async throws -> Bool {
        let bytes =
            unread.isEmpty ? try await channel.waitForOutboundWrite() : unread.removeFirst()
        client.engine.receive(bytes, nowNanoseconds: 0)
        var isOver = false
        while !isOver {
            switch client.nextEvent() {
            case .message(let stream, let call, let message):
                messages[call] = message
                client.engine.consume(stream, bytes: message.count + 5)
            case .finished(let call, let outcome): outcomes[call] = outcome
            case .drained, .settingsReceived, .draining, .pingAcknowledged: break
            case .needsBytes: isOver = true
            case .failed(let error): throw error
            }
        }
        return try await send()
    }

    /// Reads until a request ends, and returns its outcome and its message, if any.
    func readAll(_ call: UInt64) async throws -> (message: [UInt8]?, outcome: ClientCore.Outcome) {
        while true {
            if let outcome = outcomes[call] { return (messages[call], outcome) }
            try await read()
        }
    }

    @discardableResult
    private func send() async throws -> Bool {
        client.engine.pump()
        let bytes = client.engine.takeOutbound()
        guard bytes.readableBytes > 0 else { return false }
        try await channel.writeInbound(bytes)
        return true
    }

    // MARK: - Server side

    /// Returns the request's failure on the server, or nil if it has not failed.
    func failure(of call: UInt64) async throws -> RequestFailure? {
        try await loop.executeInContext { [service] in
            service.failures[RangeService.stream(ofCall: call)]
        }
    }

    /// Returns whether the whole response has been passed to the connection.
    func isFullyQueued(_ call: UInt64) async throws -> Bool {
        try await loop.executeInContext { [service] in
            service.fullyQueued.contains(RangeService.stream(ofCall: call))
        }
    }

    /// Waits until a request has failed or its whole response has been passed to the connection.
    func settle(_ call: UInt64) async {
        await withCheckedContinuation { continuation in
            loop.execute { [service] in
                service.whenEnded(RangeService.stream(ofCall: call)) { continuation.resume() }
            }
        }
    }

    /// Whether all ranges have been sent completely.
    var isIdle: Bool {
        get async throws { try await loop.executeInContext { [service] in service.ranges.isIdle } }
    }

    /// Sets whether the socket holds back its newest write until the next one, as a busy socket
    /// does.
    func setSocketLate(_ isLate: Bool) async throws {
        try await loop.executeInContext { [socket, channel] in
            socket.isLate = isLate
            if !isLate { channel.flush() }
        }
    }

    /// A request for all keys and their values.
    static let all: RangeRequest = {
        var request = RangeRequest()
        request.key = [0]
        request.rangeEnd = [0]
        return request
    }()
}

/// Serves every request as a large range. `@unchecked Sendable`: used on the loop only.
private final class RangeService: GRPCService, @unchecked Sendable {
    private var store = Store()
    private var connection: GRPCServerConnection?
    private var timeouts: [StreamID: Int64] = [:]
    private(set) var ranges: RangeStreams!
    private(set) var failures: [UInt32: RequestFailure] = [:]
    private(set) var fullyQueued: Set<UInt32> = []
    private var waiting: [UInt32: () -> Void] = [:]

    init(keys: Int, loop: any EventLoop) throws {
        for number in 1...keys {
            var put = PutRequest()
            put.key = Array("key/\(100_000 + number)".utf8)[...]
            put.value = [UInt8](repeating: UInt8(truncatingIfNeeded: number), count: 512)[...]
            var body: [UInt8] = []
            put.encode(into: &body)
            let envelope = try Envelope(
                decoding: Envelope.encode(
                    kind: .put, origin: Origin(member: 1, boot: 1, sequence: UInt64(number)),
                    body: body))
            _ = store.apply(envelope, index: UInt64(number), term: 1)
        }
        ranges = RangeStreams(loop: loop, drainedBytes: HTTP2Limits().drainedBytes) {
            [unowned self] in store.takeView()
        }
        ranges.ended = { [unowned self] in ended(UInt32($0), $1) }
    }

    /// Returns a request's stream ID. Clients use consecutive odd IDs.
    static func stream(ofCall call: UInt64) -> UInt32 { UInt32(call) * 2 - 1 }

    private func ended(_ stream: UInt32, _ failure: RequestFailure?) {
        if let failure { failures[stream] = failure } else { fullyQueued.insert(stream) }
        let status = failure.map { GRPCStatus($0.error) } ?? .ok
        connection?.finish(StreamID(stream), status)
        connection?.flush()
        waiting.removeValue(forKey: stream)?()
    }

    /// Runs an action when a request ends, or immediately if it already has.
    func whenEnded(_ stream: UInt32, _ action: @escaping () -> Void) {
        if failures[stream] != nil || fullyQueued.contains(stream) { return action() }
        waiting[stream] = action
    }

    func requestStarted(
        _ stream: StreamID, _ head: RequestHead, on connection: GRPCServerConnection
    ) -> UInt64 {
        timeouts[stream] = head.timeoutNanoseconds
        return UInt64(stream.rawValue)
    }

    func messageReceived(
        _ stream: StreamID, tag: UInt64, _ message: [UInt8], isLast: Bool,
        on connection: GRPCServerConnection
    ) {
        do {
            let range = try store.largeRange(
                try RangeRequest(decoding: message[...]),
                header: ResponseHeader(clusterID: 1, memberID: 1, revision: 1, raftTerm: 1))
            ranges.start(
                tag, range, on: store.takeView(), to: stream, of: connection,
                timeoutMicroseconds: timeouts[stream].map { UInt64($0 / 1_000) })
        } catch {
            preconditionFailure("the harness must send only valid ranges: \(error)")
        }
    }

    func streamCancelled(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {
        ranges.cancel(tag)
    }

    func streamDrained(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {
        ranges.drained(tag)
    }

    func connectionOpened(_ connection: GRPCServerConnection) { self.connection = connection }
    func connectionClosed(_ connection: GRPCServerConnection) { self.connection = nil }
    func connectionFailed(_ connection: GRPCServerConnection, _ error: HTTP2ConnectionError) {}
    func requestEnded(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func readBatchComplete(on connection: GRPCServerConnection) {}
}

/// Simulates the socket of a client that reads more slowly than the server writes, by holding back
/// the newest write until the next one. `@unchecked Sendable`: used on the loop only.
private final class LateSocket: ChannelOutboundHandler, @unchecked Sendable {
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    var isLate = false

    func write(
        context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?
    ) {
        if isLate { context.flush() }
        context.write(data, promise: promise)
    }

    func flush(context: ChannelHandlerContext) {
        if !isLate { context.flush() }
    }
}
