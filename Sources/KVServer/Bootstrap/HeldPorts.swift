import Logging
import MartletSocketTransport
import NIOCore

/// Holds a member's ports from before it changes its data directory until the node listens on them.
///
/// A directory belongs permanently to the cluster named by the flags of its first start. A start
/// that fails because a port is in use must therefore neither initialize it nor count as a start.
///
/// `@unchecked Sendable`: used on its loop only.
final class HeldPorts: @unchecked Sendable {
    /// The limit on recorded peers. A few suffice, because the members of a live cluster keep
    /// dialing.
    private static let maxInboundPeers = 16

    private let loop: SocketLoop
    private var listeners: [SocketListener] = []
    private var inboundPeers: [Endpoint] = []

    init(loop: SocketLoop) { self.loop = loop }

    /// Binds the ports without listening, so that connections are still refused.
    func hold(_ endpoints: [Endpoint], logger: Logger) throws(StartupError) {
        do {
            try loop.submit { [self] in
                listeners += try SocketListener.all(
                    of: endpoints, backlog: nil, openFiles: nil, loop: loop, logger: logger
                ) { _ in }
            }.wait()
        } catch {
            throw StartupError.listening(error)
        }
    }

    /// Holds the port that the kernel chooses for an endpoint with port 0, and returns it.
    func holdFreePort(for endpoint: Endpoint, logger: Logger) throws(StartupError) -> Int {
        precondition(endpoint.port == 0, "the endpoint has a port already")
        try hold([endpoint], logger: logger)
        guard let port = try? loop.submit({ [self] in listeners.last?.localAddress?.port }).wait()
        else { preconditionFailure("a bound socket has a port") }
        return port
    }

    /// Listens for join requests and sends `response`. Other empty members may be waiting for
    /// this response, as this member waits for theirs.
    func respond(
        on endpoints: [Endpoint], _ response: PeerJoin.Response, security: ConnectionSecurity,
        logger: Logger
    ) throws(StartupError) {
        let frame = PeerFraming.frame(response.encoded())
        do {
            try loop.submit { [self] in
                let callbacks = PeerFrameHandler.Callbacks(
                    active: { [loop] channel in
                        loop.scheduleTask(in: security.dialer.timeouts.handshake) {
                            channel.close(promise: nil)
                        }
                    },
                    frame: { [self] channel, question in
                        if PeerJoin(question) != nil { channel.writeAndFlush(frame, promise: nil) }
                        if let hello = PeerHello(question) { recordInboundPeer(hello) }
                        channel.close(promise: nil)
                    }, malformed: { _, _ in }, inactive: { _ in })
                listeners += try SocketListener.all(
                    of: endpoints, backlog: 128, openFiles: nil, security: security.members,
                    loop: loop,
                    logger: logger
                ) { channel in
                    try channel.pipeline.syncOperations.addHandler(PeerFrameHandler(callbacks))
                }
            }.wait()
        } catch {
            throw StartupError.listening(error)
        }
    }

    private func recordInboundPeer(_ hello: PeerHello) {
        guard let endpoint = try? Endpoint(hello.url, flag: "a peer URL"),
            !inboundPeers.contains(endpoint), inboundPeers.count < Self.maxInboundPeers
        else { return }
        inboundPeers.append(endpoint)
    }

    /// Returns the endpoints of the peers that have sent a hello, and so consider this member part
    /// of their cluster.
    func inboundPeerEndpoints() -> [Endpoint] {
        (try? loop.submit { [self] in inboundPeers }.wait()) ?? []
    }

    /// Releases the ports. Call it on the loop, immediately before the node listens on them.
    func release() {
        for listener in listeners { listener.close() }
        listeners = []
    }
}
