import Configuration
import KVDiscovery
import NIOCore
import NIOPosix
import ServiceLifecycle
import Synchronization

typealias Connection = NIOAsyncChannel<ByteBuffer, ByteBuffer>

/// Sends the current greeting to each TCP connection.
final class GreetingServer: Service {
    private let instance: ServiceInstance
    private let config: ConfigReader
    private let hasListener: Mutex<Bool> = Mutex(false)

    init(_ instance: ServiceInstance, _ config: ConfigReader) {
        self.instance = instance
        self.config = config
    }

    var isListening: Bool { hasListener.withLock { $0 } }

    /// Like a web framework's server, it opens its port only once it runs.
    func run() async throws {
        let listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .bind(host: instance.host, port: instance.port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try Connection(wrappingChannelSynchronously: channel)
                }
            }
        hasListener.withLock { $0 = true }
        defer { hasListener.withLock { $0 = false } }
        try await withGracefulShutdownHandler {
            try await listener.executeThenClose { connections in
                // A visitor that has left is no reason to stop.
                for try await connection in connections { try? await greet(connection) }
            }
        } onGracefulShutdown: {
            listener.channel.close(promise: nil)
        }
    }

    private func greet(_ connection: Connection) async throws {
        let greeting = try Settings(config.snapshot()).greeting
        try await connection.executeThenClose { _, output in
            try await output.write(ByteBuffer(string: greeting + "\n"))
        }
    }
}
