import NIOCore
import NIOPosix

extension ServerBootstrap {
    /// A listener whose connections count against the clients' budget; see `AcceptGate`.
    ///
    /// It also pauses while the process is out of file descriptors. By default, a failed accept
    /// ends the sequence of connections for good.
    static func listener(
        on eventLoops: any EventLoopGroup, _ budget: ClientBudget, descriptorsEach: Int = 1,
        overflowSlots: Int = 4
    ) -> ServerBootstrap {
        ServerBootstrap(group: eventLoops)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        AcceptBackoffHandler(shouldForwardIOErrorCaught: false),
                        AcceptGate(
                            budget, descriptorsEach: descriptorsEach, overflowSlots: overflowSlots))
                }
            }
    }
}

extension NIOAsyncChannel {
    /// Wraps an accepted connection, and keeps the wrapper until the connection closes.
    ///
    /// A cancelled listener drops the connections that it has not handed out, and SwiftNIO traps if
    /// the wrapper of an open connection is released.
    static func accepted(_ channel: any Channel) throws -> Self {
        let connection = try Self(wrappingChannelSynchronously: channel)
        channel.closeFuture.whenComplete { _ in withExtendedLifetime(connection) {} }
        return connection
    }
}
