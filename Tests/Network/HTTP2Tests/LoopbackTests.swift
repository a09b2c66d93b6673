import EtcdWire
import NIOCore
import NIOPosix
import Testing

@testable import MartletHTTP2

/// A test service whose behaviour depends on the request's path.
private final class PathService: GRPCService {
    private var paths: [ObjectIdentifier: [StreamID: String]] = [:]
    private var sources: [StreamID: Int] = [:]

    func connectionOpened(_ connection: GRPCServerConnection) {}

    func connectionFailed(_ connection: GRPCServerConnection, _ error: HTTP2ConnectionError) {}

    func requestStarted(
        _ stream: StreamID, _ head: RequestHead, on connection: GRPCServerConnection
    ) -> UInt64 {
        paths[ObjectIdentifier(connection), default: [:]][stream] = head.path
        switch head.path {
        case "/token":
            connection.finish(stream, GRPCStatus(.unauthenticated, head.token ?? "none"))
        case "/deadline":
            connection.finish(stream, GRPCStatus(.aborted, "\(head.timeoutNanoseconds ?? -1)"))
        case "/source":
            sources[stream] = 0
            fill(stream, connection)
        case "/shutdown":
            connection.shutDownGracefully()
        case "/close":
            connection.close()
        default: break
        }
        return 0
    }

    func messageReceived(
        _ stream: StreamID, tag: UInt64, _ message: [UInt8], isLast: Bool,
        on connection: GRPCServerConnection
    ) {
        switch paths[ObjectIdentifier(connection)]?[stream] {
        case "/echo": connection.sendUnary(stream, message)
        case "/silent-count":
            let count = paths[ObjectIdentifier(connection)]?.values.count { $0 == "/silent" }
            connection.sendUnary(stream, [UInt8(count ?? 0)])
        case "/progress":
            let sent = sources.values.max() ?? 0
            connection.sendUnary(stream) { $0.writeInteger(UInt32(sent)) }
        case "/stream":
            connection.sendMessage(stream, message)
            if isLast { connection.finish(stream, .ok) }
        case "/error":
            connection.finish(
                stream, GRPCStatus(.leaseNotFound), trailers: [("martlet-detail", "lease 7")])
        case "/twice":
            connection.sendMessage(stream, message)
            connection.sendUnary(stream, message)
        default: break
        }
    }

    func requestEnded(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {
        if paths[ObjectIdentifier(connection)]?[stream] == "/stream" {
            connection.finish(stream, .ok)
        }
    }

    func streamCancelled(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {
        sources[stream] = nil
    }

    func streamDrained(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {
        fill(stream, connection)
    }

    /// Produces an endless response that respects backpressure.
    private func fill(_ stream: StreamID, _ connection: GRPCServerConnection) {
        while let sent = sources[stream], connection.unsentBytes(stream) < 100_000 {
            sources[stream] = sent + 1
            connection.sendMessage(stream) {
                $0.writeInteger(UInt32(sent))
                $0.writeRepeatingByte(7, count: 10_000)
            }
        }
    }

    func readBatchComplete(on connection: GRPCServerConnection) {}
    func connectionClosed(_ connection: GRPCServerConnection) {
        paths[ObjectIdentifier(connection)] = nil
    }
}

@Suite("Calls over a real socket")
struct LoopbackTests {
    private func withConnection(
        serverLimits: HTTP2Limits = HTTP2Limits(),
        configuration: GRPCClientConfiguration = GRPCClientConfiguration(authority: "localhost"),
        _ body: (GRPCClientConnection) async throws -> Void
    ) async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let server = try await ServerBootstrap(group: group)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        GRPCServerHandler(service: PathService(), limits: serverLimits))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        let connection = try await connect(to: server.localAddress, configuration)
        do {
            try await body(connection)
        } catch {
            Issue.record(error)
        }
        await connection.close()
        try await server.close()
    }

    private func connect(
        to address: SocketAddress?, _ configuration: GRPCClientConfiguration
    ) async throws -> GRPCClientConnection {
        let promise = MultiThreadedEventLoopGroup.singleton.next()
            .makePromise(of: GRPCClientConnection.self)
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    promise.succeed(
                        try GRPCClientConnection.add(to: channel, configuration: configuration))
                }
            }
        _ = try await bootstrap.connect(to: try #require(address)).get()
        return try await promise.futureResult.get()
    }

    private func failure(
        _ body: () async throws(GRPCCallError) -> Void
    ) async -> GRPCCallError? {
        do throws(GRPCCallError) {
            try await body()
            return nil
        } catch {
            return error
        }
    }

    @Test("many concurrent unary calls of small and large sizes succeed") func unary() async throws
    {
        try await withConnection { connection in
            try await withThrowingTaskGroup { group in
                for index in 0..<300 {
                    group.addTask {
                        let size = index % 50 == 0 ? 1_500_000 : index
                        let message = [UInt8](repeating: UInt8(index % 251), count: size)
                        let response = try await connection.unary(
                            GRPCRequest(path: "/echo"), message)
                        #expect(response == message)
                    }
                }
                try await group.waitForAll()
            }
        }
    }

    @Test("a failed call delivers the server's status and detail") func status() async throws {
        try await withConnection { connection in
            let error = await failure { () async throws(GRPCCallError) in
                _ = try await connection.unary(GRPCRequest(path: "/error"), [1])
            }
            #expect(error?.status == GRPCStatus(.leaseNotFound))
            #expect(error?.reach == .answered)
            #expect(error?.trailers.first?.value == "lease 7")
            let twice = await failure { () async throws(GRPCCallError) in
                _ = try await connection.unary(GRPCRequest(path: "/twice"), [1])
            }
            #expect(twice?.status.code == .internal)
        }
    }

    @Test("metadata and timeout reach the server") func metadata() async throws {
        try await withConnection { connection in
            let token = await failure { () async throws(GRPCCallError) in
                _ = try await connection.unary(
                    GRPCRequest(path: "/token", metadata: [("token", "secret")]), [])
            }
            #expect(token?.status == GRPCStatus(.unauthenticated, "secret"))
            let deadline = await failure { () async throws(GRPCCallError) in
                _ = try await connection.unary(
                    GRPCRequest(path: "/deadline", timeoutNanoseconds: 5_000_000_000), [])
            }
            #expect(deadline?.status == GRPCStatus(.aborted, "5000000000"))
        }
    }

    @Test("metadata that HTTP/2 cannot carry fails only its call")
    func invalidMetadata() async throws {
        try await withConnection { connection in
            for (token, code) in [
                ("a\nb", GRPCStatusCode.invalidArgument), ("a", .unauthenticated),
            ] {
                let error = await failure { () async throws(GRPCCallError) in
                    _ = try await connection.unary(
                        GRPCRequest(path: "/token", metadata: [("token", token)]), [])
                }
                #expect(error?.status.code == code)
            }
        }
    }

    @Test("an expired deadline ends the call with an unknown outcome") func deadline()
        async throws
    {
        try await withConnection { connection in
            let error = await failure { () async throws(GRPCCallError) in
                _ = try await connection.unary(
                    GRPCRequest(path: "/silent", timeoutNanoseconds: 50_000_000), [1])
            }
            #expect(error?.status.code == .deadlineExceeded)
            #expect(error?.reach == .outcomeUnknown)
            let response = try await connection.unary(GRPCRequest(path: "/echo"), [2])
            #expect(response == [2])
        }
    }

    @Test("cancelling the task cancels a unary call") func cancelUnary() async throws {
        try await withConnection { connection in
            let task = Task {
                await failure { () async throws(GRPCCallError) in
                    _ = try await connection.unary(GRPCRequest(path: "/silent"), [1])
                }
            }
            // Wait until this call is in progress. The next one is cancelled before it starts.
            while try await connection.unary(GRPCRequest(path: "/silent-count"), [0]) == [0] {}
            task.cancel()
            #expect(await task.value?.status.code == .canceled)
            let early = Task {
                withUnsafeCurrentTask { $0?.cancel() }
                return await failure { () async throws(GRPCCallError) in
                    _ = try await connection.unary(GRPCRequest(path: "/silent"), [1])
                }
            }
            #expect(await early.value?.reach == .neverSent)
        }
    }

    @Test("keepalive confirms the server of a quiet call") func confirmation() async throws {
        let (times, sink) = AsyncStream.makeStream(of: ContinuousClock.Instant.self)
        var configuration = GRPCClientConfiguration(
            authority: "localhost", keepaliveIntervalNanoseconds: 10_000_000,
            keepaliveTimeoutNanoseconds: 2_000_000_000)
        configuration.confirmsServer = { sink.yield($0) }
        try await withConnection(configuration: configuration) { connection in
            let start = ContinuousClock.now
            let quiet = connection.openStream(
                GRPCRequest(path: "/silent", timeoutNanoseconds: 120_000_000_000))
            Task {
                _ = try? await quiet.receive()
                sink.finish()
            }
            var confirmed = times.makeAsyncIterator()
            let time = try #require(await confirmed.next())
            #expect(time >= start)
        }
    }

    @Test("a stream carries messages both ways and ends with OK") func stream() async throws {
        try await withConnection { connection in
            let stream = connection.openStream(GRPCRequest(path: "/stream"))
            for index in 0..<50 {
                try await stream.send([UInt8](repeating: UInt8(index), count: index * 100))
                let response = try await stream.receive()
                #expect(response?.count == index * 100)
            }
            stream.finishSending()
            #expect(try await stream.receive() == nil)
            #expect(try await stream.receive() == nil)
            let error = await failure { () async throws(GRPCCallError) in
                try await stream.send([1])
            }
            #expect(error?.reach == .answered)
        }
    }

    @Test("sending waits for the server's window and loses nothing") func sendBackPressure()
        async throws
    {
        var limits = HTTP2Limits()
        limits.streamReceiveWindowBytes = 20_000
        try await withConnection(serverLimits: limits) { connection in
            let stream = connection.openStream(GRPCRequest(path: "/stream"))
            let reader = Task {
                var bytes = 0
                for try await message in stream { bytes += message.count }
                return bytes
            }
            for _ in 0..<300 { try await stream.send([UInt8](repeating: 1, count: 10_000)) }
            stream.finishSending()
            let received = try await reader.value
            #expect(received == 3_000_000)
        }
    }

    @Test("an endless response is throttled by its reader") func receiveBackPressure() async throws
    {
        var configuration = GRPCClientConfiguration(authority: "localhost")
        configuration.limits.streamReceiveWindowBytes = 200_000
        try await withConnection(configuration: configuration) { connection in
            let stream = connection.openStream(GRPCRequest(path: "/source"))
            let first = try await stream.receive()
            #expect(first?.prefix(4) == [0, 0, 0, 0])
            // Give an unthrottled source time to send too much.
            try await Task.sleep(for: .milliseconds(100))
            // Apart from the socket buffers, the client's window and the server's queue bound the
            // data in flight.
            let sent = try await connection.unary(GRPCRequest(path: "/progress"), [])
            #expect(word(sent[...]) <= 32)
            for index in 1..<500 {
                let message = try await stream.receive()
                #expect(message?.prefix(4).elementsEqual(bigEndian(UInt32(index))) == true)
            }
            stream.cancel()
            let error = await failure { () async throws(GRPCCallError) in
                while try await stream.receive() != nil {}
            }
            #expect(error?.status.code == .canceled)
            let response = try await connection.unary(GRPCRequest(path: "/echo"), [2])
            #expect(response == [2])
        }
    }

    @Test("a small window is replenished as messages are read") func smallWindow() async throws {
        var configuration = GRPCClientConfiguration(authority: "localhost")
        configuration.limits.streamReceiveWindowBytes = 30_000
        try await withConnection(configuration: configuration) { connection in
            let stream = connection.openStream(GRPCRequest(path: "/source"))
            for _ in 0..<50 {
                let message = try await stream.receive()
                #expect(message?.count == 10_004)
            }
            stream.cancel()
        }
    }

    @Test("cancelling a call frees its stream for a queued call") func waitingBehindCancelled()
        async throws
    {
        var limits = HTTP2Limits()
        limits.maximumConcurrentStreams = 1
        try await withConnection(serverLimits: limits) { connection in
            _ = try await connection.unary(GRPCRequest(path: "/echo"), [0])
            let silent = connection.openStream(GRPCRequest(path: "/silent"))
            // The connection's loop starts both calls, and then cancels the first.
            let queued = connection.openStream(GRPCRequest(path: "/source"))
            silent.cancel()
            let message = try await queued.receive()
            #expect(message?.count == 10_004)
            queued.cancel()
        }
    }

    @Test("calls beyond the server's stream limit are queued") func streamLimit()
        async throws
    {
        var limits = HTTP2Limits()
        limits.maximumConcurrentStreams = 3
        try await withConnection(serverLimits: limits) { connection in
            // The limit is unknown until the server's SETTINGS arrive.
            _ = try await connection.unary(GRPCRequest(path: "/echo"), [0])
            try await withThrowingTaskGroup { group in
                for index in 0..<100 {
                    group.addTask {
                        let response = try await connection.unary(
                            GRPCRequest(path: "/echo"), [UInt8(index)])
                        #expect(response == [UInt8(index)])
                    }
                }
                try await group.waitForAll()
            }
        }
    }

    @Test("a lost connection gives sent calls an unknown outcome and fails later ones as unsent")
    func lostConnection() async throws {
        try await withConnection { connection in
            let stream = connection.openStream(GRPCRequest(path: "/stream"))
            try await stream.send([1])
            #expect(try await stream.receive() == [1])
            let sent = await failure { () async throws(GRPCCallError) in
                _ = try await connection.unary(GRPCRequest(path: "/close"), [1])
            }
            #expect(sent?.reach == .outcomeUnknown && sent?.status.code == .unavailable)
            let streamError = await failure { () async throws(GRPCCallError) in
                _ = try await stream.receive()
            }
            #expect(streamError?.reach == .outcomeUnknown)
            let later = await failure { () async throws(GRPCCallError) in
                _ = try await connection.unary(GRPCRequest(path: "/echo"), [1])
            }
            #expect(later?.reach == .neverSent)
        }
    }

    @Test("a server that shuts down finishes open calls and rejects new ones") func drain()
        async throws
    {
        try await withConnection { connection in
            let stream = connection.openStream(GRPCRequest(path: "/stream"))
            try await stream.send([1])
            #expect(try await stream.receive() == [1])
            let trigger = connection.openStream(GRPCRequest(path: "/shutdown"))
            // The GOAWAY precedes this echo on the connection.
            try await stream.send([0])
            #expect(try await stream.receive() == [0])
            let refused = await failure { () async throws(GRPCCallError) in
                _ = try await connection.unary(GRPCRequest(path: "/echo"), [1])
            }
            #expect(refused?.reach == .neverSent)
            try await stream.send([2])
            #expect(try await stream.receive() == [2])
            stream.finishSending()
            #expect(try await stream.receive() == nil)
            trigger.cancel()
            try await connection.closeFuture.get()
        }
    }

    @Test("draining the client lets open calls finish and then closes") func clientDrain()
        async throws
    {
        try await withConnection { connection in
            let stream = connection.openStream(GRPCRequest(path: "/stream"))
            try await stream.send([1])
            #expect(try await stream.receive() == [1])
            connection.drain()
            let refused = await failure { () async throws(GRPCCallError) in
                _ = try await connection.unary(GRPCRequest(path: "/echo"), [1])
            }
            #expect(refused?.reach == .neverSent)
            stream.finishSending()
            #expect(try await stream.receive() == nil)
            try await connection.closeFuture.get()
        }
    }

    @Test("the connection is closed if the server does not acknowledge keepalive probes")
    func keepalive()
        async throws
    {
        let group = MultiThreadedEventLoopGroup.singleton
        let silent = try await ServerBootstrap(group: group)
            .bind(host: "127.0.0.1", port: 0).get()
        let configuration = GRPCClientConfiguration(
            authority: "localhost", keepaliveIntervalNanoseconds: 30_000_000,
            keepaliveTimeoutNanoseconds: 30_000_000)
        let connection = try await connect(to: silent.localAddress, configuration)
        let error = await failure { () async throws(GRPCCallError) in
            _ = try await connection.unary(GRPCRequest(path: "/echo"), [1])
        }
        // Depending on the machine's load, the call starts before or after the connection closes.
        #expect(error?.status.message == "the server does not respond")
        try await silent.close()

        // A responsive server stays connected. Its timeout is longer because the machine may be
        // busy.
        let patient = GRPCClientConfiguration(
            authority: "localhost", keepaliveIntervalNanoseconds: 30_000_000,
            keepaliveTimeoutNanoseconds: 2_000_000_000)
        try await withConnection(configuration: patient) { connection in
            // This is long enough for an unresponsive server to time out.
            try await Task.sleep(for: .milliseconds(2_200))
            let response = try await connection.unary(GRPCRequest(path: "/echo"), [2])
            #expect(response == [2])
        }
    }

    @Test("calls on a connection that is never established fail as unsent") func refusedConnection()
        async throws
    {
        let group = MultiThreadedEventLoopGroup.singleton
        let server = try await ServerBootstrap(group: group)
            .bind(host: "127.0.0.1", port: 0).get()
        let address = try #require(server.localAddress)
        try await server.close()
        let promise = group.next().makePromise(of: GRPCCallError?.self)
        let bootstrap = ClientBootstrap(group: group).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                let connection = try GRPCClientConnection.add(
                    to: channel, configuration: GRPCClientConfiguration(authority: "x"))
                promise.completeWithTask {
                    await self.failure { () async throws(GRPCCallError) in
                        _ = try await connection.unary(GRPCRequest(path: "/echo"), [1])
                    }
                }
            }
        }
        await #expect(throws: (any Error).self) {
            try await bootstrap.connect(to: address).get()
        }
        let error = try await promise.futureResult.get()
        #expect(error?.reach == .neverSent && error?.status.code == .unavailable)
    }
}
