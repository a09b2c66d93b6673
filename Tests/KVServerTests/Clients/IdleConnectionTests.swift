import Logging
import MartletHTTP2
import NIOCore
import NIOEmbedded
import Testing

@testable import KVServer

/// Tests one connection on a simulated clock.
@Suite("Idle connections")
struct IdleConnectionTests {
    private let channel = EmbeddedChannel()
    private let service = SilentService()
    private let idle: IdleConnections

    init() throws {
        let (channel, service) = (channel, service)
        let journal = RequestObserver(
            counts: RequestCounts(), slowCall: .hours(1), tracer: nil, logger: Logger(label: "test")
        ) { _, _, _ in [] }
        let outbox = ClientOutbox(nodeName: "n", requestObserver: journal)
        let ranges = RangeRequests(
            RangeStreams(loop: channel.eventLoop, drainedBytes: 1) {
                preconditionFailure("these tests read no ranges")
            })
        idle = IdleConnections(loop: channel.eventLoop, logger: Logger(label: "test")) {
            service.connection.map { [service.session($0, outbox, ranges)] } ?? []
        }
        try channel.pipeline.syncOperations.addHandler(GRPCServerHandler(service: service))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try send(Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + Self.frame(type: 4, []))
        _ = try pings()
    }

    private static func frame(type: UInt8, flags: UInt8 = 0, _ payload: [UInt8]) -> [UInt8] {
        [0, 0, UInt8(payload.count), type, flags, 0, 0, 0, 0] + payload
    }

    private func send(_ bytes: [UInt8]) throws {
        try channel.writeInbound(ByteBuffer(bytes: bytes))
    }

    /// Returns the payloads of the PINGs sent since the last call.
    private func pings() throws -> [[UInt8]] {
        var bytes: [UInt8] = []
        while let part = try channel.readOutbound(as: ByteBuffer.self) {
            bytes += Array(part.readableBytesView)
        }
        var payloads: [[UInt8]] = []
        while bytes.count >= 9 {
            let length = Int(bytes[0]) << 16 | Int(bytes[1]) << 8 | Int(bytes[2])
            if bytes[3] == 6, bytes[4] == 0 { payloads.append(Array(bytes[9..<9 + length])) }
            bytes.removeFirst(9 + length)
        }
        return payloads
    }

    private func advance(checks: Int) {
        for _ in 0..<checks { channel.embeddedEventLoop.advanceTime(by: IdleConnections.interval) }
    }

    @Test("an idle connection is pinged, and stays open if the client responds") func answered()
        throws
    {
        for _ in 0..<3 {
            // The first check after an acknowledgement only registers that activity.
            advance(checks: IdleConnections.checksBeforePing + 1)
            let question = try #require(try pings().first)
            try send(Self.frame(type: 6, flags: 1, question))
        }
        #expect(channel.isActive)
        try channel.close().wait()
    }

    @Test("a connection is closed if its first request arrives too slowly") func trickling() throws
    {
        try send([0, 0, 100, 1, 4, 0, 0, 0, 1])
        for _ in 0..<IdleConnections.checksBeforeClose {
            #expect(channel.isActive)
            try send([0])
            advance(checks: 1)
        }
        #expect(!channel.isActive)
    }

    @Test("a connection is closed if the client does not respond to the ping") func vanished()
        throws
    {
        advance(checks: IdleConnections.checksBeforeClose)
        #expect(try pings().count == 1)
        #expect(channel.isActive)
        advance(checks: 1)
        #expect(!channel.isActive)
    }
}

/// A stub service that holds the connection and one session for it.
private final class SilentService: GRPCService {
    var connection: GRPCServerConnection?
    private var known: ClientSession?

    func session(
        _ connection: GRPCServerConnection, _ outbox: ClientOutbox, _ ranges: RangeRequests
    ) -> ClientSession {
        let loop = EmbeddedEventLoop()
        let session =
            known
            ?? ClientSession(
                connection, by: nil,
                account: MemoryBudget(
                    limitBytes: 1 << 30, loop: loop, logger: Logger(label: "test")
                ) { _ in }.openAccount(for: connection),
                usageTable: UsageTable(loop: loop), outbox: outbox, ranges: ranges)
        known = session
        return session
    }

    func connectionOpened(_ connection: GRPCServerConnection) { self.connection = connection }
    func connectionClosed(_ connection: GRPCServerConnection) { self.connection = nil }
    func requestStarted(
        _ stream: StreamID, _ head: RequestHead, on connection: GRPCServerConnection
    ) -> UInt64 { 0 }
    func messageReceived(
        _ stream: StreamID, tag: UInt64, _ message: [UInt8], isLast: Bool,
        on connection: GRPCServerConnection
    ) {}
    func requestEnded(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func streamCancelled(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func streamDrained(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func readBatchComplete(on connection: GRPCServerConnection) {}
    func connectionFailed(_ connection: GRPCServerConnection, _ error: HTTP2ConnectionError) {}
}
