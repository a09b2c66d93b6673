import NIOCore
import NIOPosix

extension ServerBootstrap {
    /// A listener that pauses while the process is out of file descriptors. By default, a failed
    /// accept ends the sequence of connections for good.
    static func listener(on eventLoops: any EventLoopGroup) -> ServerBootstrap {
        ServerBootstrap(group: eventLoops)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        AcceptBackoffHandler(shouldForwardIOErrorCaught: false))
                }
            }
    }
}
