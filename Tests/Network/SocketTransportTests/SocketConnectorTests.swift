import Glibc
import MartletProcessSupport
import NIOCore
import NIOPosix
import Testing

@testable import MartletSocketTransport

/// Tests the connector and the listener against NIOPosix and plain sockets.
@Suite("Connecting and listening", .failsOnHang)
struct SocketConnectorTests {
    private let loop = SocketLoop()

    private func connect(
        _ host: String, _ port: Int, timeout: TimeAmount = TimeAmount(hangLimit)
    ) async throws -> Recorder {
        let recorder = Recorder(loop: loop)
        _ = try await loop.flatSubmit { [loop] in
            SocketConnector.connect(
                host: host, port: port, timeout: timeout, ackTimeout: TimeAmount(hangLimit),
                loop: loop
            ) { try $0.pipeline.syncOperations.addHandler(recorder) }
        }.get()
        return recorder
    }

    /// Starts a NIOPosix echo server.
    private func echo(on host: String) async throws -> any Channel {
        return try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(Echo())
                }
            }
            .bind(host: host, port: 0).get()
    }

    @Test(
        "connecting succeeds by address, and by a name with only one listening address",
        arguments: ["127.0.0.1", "localhost"])
    func connects(host: String) async throws {
        let server = try await echo(on: "127.0.0.1")
        let recorder = try await connect(host, server.localAddress!.port!)
        try await recorder.with { $0.writeAndFlush(ByteBuffer(bytes: [1, 2, 3])) }.get()
        try await recorder.wait { $0.bytes == [1, 2, 3] }
        let remote = try await recorder.with { $0.remoteAddress }
        #expect(remote == server.localAddress)
        try await server.close()
        try await loop.shutdownGracefully()
    }

    @Test(
        "connecting to a closed port is refused, by address and by name",
        arguments: ["127.0.0.1", "localhost"])
    func refused(host: String) async throws {
        let server = try await echo(on: "127.0.0.1")
        let port = server.localAddress!.port!
        try await server.close()
        let error = await #expect(throws: ConnectError.self) { try await connect(host, port) }
        #expect(error?.isRefusal == true)
        #expect(error?.description.contains("Connection refused") == true)
        try await loop.shutdownGracefully()
    }

    @Test("an unresolvable name does not count as a refused connection") func unknown() async throws
    {
        let error = await #expect(throws: ConnectError.self) {
            try await connect("nowhere.invalid", 1)
        }
        #expect(error?.isRefusal == false)
        #expect(error?.description.hasPrefix("cannot resolve nowhere.invalid: ") == true)
        try await loop.shutdownGracefully()
    }

    @Test("an unresponsive address times out, which does not count as a refused connection")
    func silent() async throws {
        let full = try FullListener()
        defer { full.close() }
        let error = await #expect(throws: ConnectError.self) {
            try await connect("127.0.0.1", full.address.port!, timeout: .milliseconds(100))
        }
        #expect(error?.isRefusal == false)
        #expect(
            error?.failures.first?.error as? ChannelError == .connectTimeout(.milliseconds(100)))
        try await loop.shutdownGracefully()
    }

    @Test("listening on a port in use fails with an error that names the address")
    func inUse() async throws {
        let server = try await echo(on: "127.0.0.1")
        let port = server.localAddress!.port!
        let error = await #expect(throws: IOError.self) {
            try await loop.submit { [loop] in
                _ = try SocketListener(
                    address: SocketAddress(ipAddress: "127.0.0.1", port: port), backlog: 1,
                    loop: loop, addHandlers: { _ in })
            }.get()
        }
        #expect(error?.errnoCode == EADDRINUSE)
        #expect(error.map { "\($0)" }?.contains("127.0.0.1:\(port)") == true)
        try await server.close()
        try await loop.shutdownGracefully()
    }

    @Test("a closed listener refuses new connections and keeps existing ones")
    func closedListener() async throws {
        let connection = try await Connection()
        let port = try await connection.loop.submit { connection.listener.localAddress!.port! }
            .get()
        try await connection.loop.submit { connection.listener.close() }.get()
        let error = await #expect(throws: ConnectError.self) {
            try await connect("127.0.0.1", port)
        }
        #expect(error?.isRefusal == true)
        connection.peer.send([1])
        try await connection.recorder.wait { $0.bytes == [1] }
        try await connection.end()
        try await loop.shutdownGracefully()
    }

    @Test("an accepted connection is closed immediately if adding its handlers fails")
    func badHandlers() async throws {
        struct Refused: Error {}
        let listener = try await loop.submit { [loop] in
            try SocketListener(
                address: SocketAddress(ipAddress: "127.0.0.1", port: 0), backlog: 8, loop: loop
            ) { _ in
                throw Refused()
            }
        }.get()
        let port = try await loop.submit { listener.localAddress!.port! }.get()
        let peer = try PlainSocket(port: port)
        #expect(await Task.detached { peer.receive() }.value == [])
        peer.close()
        try await loop.shutdownGracefully()
    }

    @Test("the next address is tried before an unresponsive one times out")
    func silentFirst() async throws {
        let full = try FullListener()
        defer { full.close() }
        let server = try await echo(on: "127.0.0.1")
        let addresses = [full.address, server.localAddress!]
        let channel = try await loop.flatSubmit { [loop] in
            let connector = SocketConnector(
                timeout: TimeAmount(beyondHangLimit), ackTimeout: TimeAmount(beyondHangLimit),
                loop: loop, addHandlers: { _ in })
            connector.attempt(addresses[...])
            return connector.promise.futureResult
        }.get()
        #expect(try await loop.submit { channel.remoteAddress }.get() == server.localAddress)
        try await server.close()
        try await loop.shutdownGracefully()
    }

    @Test("a slow address keeps its whole timeout while the next one is tried")
    func slowFirst() async throws {
        let full = try FullListener()
        defer { full.close() }
        let addresses = [
            full.address, try SocketAddress(ipAddress: "127.0.0.2", port: full.address.port!),
        ]
        let error = await #expect(throws: ConnectError.self) {
            _ = try await loop.flatSubmit { [loop] in
                let connector = SocketConnector(
                    timeout: .milliseconds(600), ackTimeout: TimeAmount(hangLimit), loop: loop,
                    addHandlers: { _ in })
                connector.attempt(addresses[...])
                return connector.promise.futureResult
            }.get()
        }
        let slow = error?.failures.first { $0.address == addresses[0] }
        #expect(slow?.error as? ChannelError == .connectTimeout(.milliseconds(600)))
        try await loop.shutdownGracefully()
    }

    @Test("an outbound connection fails if adding its handlers fails")
    func badHandlersOfOwn() async throws {
        struct Refused: Error {}
        let server = try await echo(on: "127.0.0.1")
        let port = server.localAddress!.port!
        let error = await #expect(throws: ConnectError.self) {
            _ = try await loop.flatSubmit { [loop] in
                SocketConnector.connect(
                    host: "127.0.0.1", port: port, timeout: TimeAmount(hangLimit),
                    ackTimeout: TimeAmount(hangLimit),
                    loop: loop
                ) { _ in throw Refused() }
            }.get()
        }
        #expect(error?.failures.first?.error is Refused)
        #expect(error?.isRefusal == false)
        try await server.close()
        try await loop.shutdownGracefully()
    }

    @Test("a listener on :: accepts IPv4 connections too") func bothFamilies() async throws {
        let recorder = Recorder(loop: loop)
        let listener: SocketListener
        do {
            listener = try await loop.submit { [loop] in
                try SocketListener(
                    address: SocketAddress(ipAddress: "::", port: 0), backlog: 8, loop: loop
                ) { channel in
                    try channel.pipeline.syncOperations.addHandler(recorder)
                }
            }.get()
        } catch let error as IOError where error.errnoCode == EAFNOSUPPORT {
            return  // This machine has no IPv6.
        }
        let port = try await loop.submit { listener.localAddress!.port! }.get()
        let peer = try PlainSocket(port: port)
        peer.send([1])
        try await recorder.wait { $0.bytes == [1] }
        peer.close()
        try await loop.shutdownGracefully()
    }
}

/// A listener that never accepts and whose queue is full, so that new connections time out.
private struct FullListener {
    let address: SocketAddress
    private let descriptor: Int32
    private let queued: [PlainSocket]

    init() throws {
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        let any = try SocketAddress(ipAddress: "127.0.0.1", port: 0)
        let isBound = any.withSockAddr { bind(listener, $0, socklen_t($1)) } == 0
        try #require(isBound && listen(listener, 0) == 0)
        descriptor = listener
        address = SocketAddress(nameOf: listener, getsockname)!
        // The kernel queues one connection more than the backlog.
        queued = [try PlainSocket(port: address.port!)]
    }

    func close() {
        for socket in queued { socket.close() }
        Glibc.close(descriptor)
    }
}
