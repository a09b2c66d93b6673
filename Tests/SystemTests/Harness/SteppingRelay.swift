import NIOCore
import NIOPosix
import Synchronization

/// A TCP relay that stops a client at a chosen step, by holding back the server's responses.
final class SteppingRelay: Sendable {
    private struct State {
        var allowedCount: Int
        var responseCount: Int = 0
        var connectionCount: Int = 0
        var held: [(bytes: ByteBuffer, client: any Channel)] = []
        var listener: (any Channel)?
    }

    private final class Reader: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer
        private let take: @Sendable (ByteBuffer) -> Void

        init(_ take: @escaping @Sendable (ByteBuffer) -> Void) { self.take = take }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            take(unwrapInboundIn(data))
        }
    }

    private let loop: any EventLoop = MultiThreadedEventLoopGroup.singleton.next()
    private let state: Mutex<State>

    /// Passes on the first `count` reads from the server.
    init(to port: Int, holdingAfter count: Int) async throws {
        state = Mutex(State(allowedCount: count))
        let listener = try await ServerBootstrap(group: loop)
            .childChannelInitializer { self.connect($0, to: port) }
            .bind(host: "127.0.0.1", port: 0).get()
        state.withLock { $0.listener = listener }
    }

    var port: Int { state.withLock { $0.listener?.localAddress?.port ?? 0 } }
    var isHolding: Bool { state.withLock { $0.responseCount > $0.allowedCount } }
    var responseCount: Int { state.withLock { $0.responseCount } }
    var connectionCount: Int { state.withLock { $0.connectionCount } }

    func release() {
        loop.execute {
            self.state.withLock { $0.allowedCount = .max }
            self.flush()
        }
    }

    func close() { state.withLock { $0.listener.take() }?.close(promise: nil) }

    private func connect(_ client: any Channel, to port: Int) -> EventLoopFuture<Void> {
        state.withLock { $0.connectionCount += 1 }
        client.closeFuture.whenComplete { _ in self.state.withLock { $0.connectionCount -= 1 } }
        let responses = Reader { bytes in
            self.state.withLock { state in
                state.responseCount += 1
                state.held.append((bytes, client))
            }
            self.flush()
        }
        return ClientBootstrap(group: loop)
            .channelInitializer { $0.pipeline.addHandler(responses) }
            .connect(host: "127.0.0.1", port: port)
            .flatMap { server in
                client.closeFuture.whenComplete { _ in server.close(promise: nil) }
                server.closeFuture.whenComplete { _ in client.close(promise: nil) }
                return client.pipeline.addHandler(Reader { server.writeAndFlush($0, promise: nil) })
            }
    }

    private func flush() {
        let due = state.withLock {
            $0.responseCount <= $0.allowedCount ? exchange(&$0.held, with: []) : []
        }
        for (bytes, client) in due { client.writeAndFlush(bytes, promise: nil) }
    }
}
