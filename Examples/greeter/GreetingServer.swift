import Configuration
import KVDiscovery
import NIOCore
import NIOPosix
import ServiceLifecycle

typealias Connection = NIOAsyncChannel<ByteBuffer, ByteBuffer>

/// Sends the current greeting to each TCP connection.
struct GreetingServer: Service {
    private let listener: NIOAsyncChannel<Connection, Never>
    private let config: ConfigReader

    /// Listens at once, so that the port is open before the instance is registered.
    init(_ instance: ServiceInstance, _ config: ConfigReader) async throws {
        self.config = config
        listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .bind(host: instance.host, port: instance.port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try Connection(wrappingChannelSynchronously: channel)
                }
            }
    }

    func run() async throws {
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
        let greeting = config.string(forKey: "greeting", default: "hello")
        try await connection.executeThenClose { _, output in
            try await output.write(ByteBuffer(string: greeting + "\n"))
        }
    }
}
