import KVDiscovery
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle

/// Calls the greeters in turn, and logs their replies.
struct Visitor: Service {
    private static let pause: Duration = .milliseconds(500)
    private static let timeout: TimeAmount = .seconds(2)

    private let greeters: ServiceBalancer

    init(_ greeters: ServiceBalancer) { self.greeters = greeters }

    func run() async {
        await cancelWhenGracefulShutdown {
            while (try? await Task.sleep(for: Self.pause)) != nil { await visit() }
        }
    }

    private func visit() async {
        do {
            let reply = try await greeters.withInstance { "\($0.id) says \(try await call($0))" }
            Greeter.logger.info("\(reply)")
        } catch {
            if !Task.isCancelled { Greeter.logger.warning("nobody replies: \(error)") }
        }
    }

    private func call(_ instance: ServiceInstance) async throws -> String {
        let connection = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connectTimeout(Self.timeout)
            .connect(host: instance.host, port: instance.port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try Connection(wrappingChannelSynchronously: channel)
                }
            }
        let timer = connection.channel.eventLoop.scheduleTask(in: Self.timeout) {
            connection.channel.close(promise: nil)
        }
        defer { timer.cancel() }
        return try await connection.executeThenClose { input, _ in
            let reply = String(buffer: try await input.collect(upTo: 65_536))
            guard reply.last == "\n" else { throw ChannelError.eof }
            return String(reply.dropLast())
        }
    }
}
