import EtcdWire
import KVCore
import Logging
import MartletRaftCore
import MartletReplica
import MartletSocketTransport
import NIOCore

/// The outbound connection to one peer, which is kept open for as long as the peer is a member.
///
/// Fast failover relies on its reports. When a process dies, its connections are reset and its port
/// refuses new ones, which never happens for a slow peer or a broken network. The kernel may close
/// a dying process's connections before its listening socket, so the first reconnect can succeed
/// and then be reset. A refused connection is therefore evidence at any time until the peer's next
/// welcome.
final class PeerLink {
    /// An event that the link reports to its owner.
    enum Report {
        /// The peer accepted the hello, and sent its profile, its incarnation and its record of
        /// this member's directory.
        case connected(PeerProfile, incarnation: UInt64, record: DirectoryRecord?)
        case disconnected
        /// The peer's port refused a connection, either at the first attempt or after the link
        /// broke.
        case processGone
        /// The peer rejected this member's hello.
        case rejected
        /// The peer reported that this member was removed from the cluster.
        case removed
        /// See `PeerListener.sendBack`.
        case lagReport([UInt8])
    }

    /// The backlog at which a peer is considered to have stopped reading. Raft's flow control
    /// window is far smaller.
    static let maxUnsentBytes = 64 << 20
    /// The largest send buffer that is retained for reuse.
    private static let maxRetainedBufferBytes = 256 << 10
    private static let retryDelays: [TimeAmount] = [
        .milliseconds(1), .milliseconds(10), .milliseconds(20), .milliseconds(50),
        .milliseconds(100), .milliseconds(250), .milliseconds(500),
    ]

    let peer: MemberID
    /// The peer's URLs. Changing them leaves the connection open, because the peer moves only when
    /// it restarts.
    var endpoints: [Endpoint]
    /// The URL of the current connection or attempt.
    private(set) var endpoint: Endpoint {
        didSet { logger[metadataKey: "endpoint"] = "\(endpoint)" }
    }
    /// The URL that worked last. Only a refused connection there shows that the process is gone.
    private var lastWorking: Endpoint?
    /// The URL from the peer's latest hello.
    private var announced: Endpoint?
    private let dialer: PeerDialer
    private var loop: SocketLoop { dialer.loop }
    /// Builds the hello for each new connection, because its content changes over time.
    private let hello: () -> PeerHello
    private let storeID: () -> UInt64?
    private let erasure: () -> MemberDetails.Erasure?
    private var logger: Logger
    private let report: (Report) -> Void

    @exclusivity(unchecked) private var channel: SocketChannel?
    @exclusivity(unchecked) private var isEstablished = false
    private var isKnownToBeGone = false
    private var pendingRetry: Scheduled<Void>?
    private var attempts = 0
    @exclusivity(unchecked) private var unsent = ByteBuffer()
    private var isClosed = false
    private var lastRejection = ""
    /// The link's counters since its creation.
    @exclusivity(unchecked) private(set) var meter = PeerMeter()
    private static let echoInterval = TimeAmount.seconds(1)
    /// The time at which the outstanding echo request was sent.
    private var echoSentAt: NIODeadline?
    /// How long the echo has been outstanding, not counting pauses of this process.
    private var silence: TimeAmount = .zero
    /// The multiplier for the echo timeout. It doubles when a silent connection is replaced,
    /// because on a slow link an echo may just be queued behind entries.
    private var silenceFactor: Int = 1
    private static let maxSilenceFactor: Int = 16

    init(
        peer: MemberID, endpoints: [Endpoint], dialer: PeerDialer, hello: @escaping () -> PeerHello,
        storeID: @escaping () -> UInt64?, erasure: @escaping () -> MemberDetails.Erasure?,
        logger: Logger,
        report: @escaping (Report) -> Void
    ) {
        self.peer = peer
        self.endpoints = endpoints
        endpoint = endpoints[0]
        self.dialer = dialer
        self.hello = hello
        self.storeID = storeID
        self.erasure = erasure
        self.report = report
        var logger = logger
        logger[metadataKey: "peer"] = "\(String(peer, radix: 16))"
        logger[metadataKey: "endpoint"] = "\(endpoints[0])"
        self.logger = logger
    }

    /// Queues a frame; it is dropped when the link is down. `flush` sends what is queued.
    func send(_ frame: [UInt8]) {
        guard isEstablished else {
            meter.failures += 1
            return
        }
        PeerFraming.append(frame, to: &unsent)
    }

    func flush() {
        guard let channel, isEstablished, unsent.readableBytes > 0 else { return }
        guard channel.isWritable else {
            logger.warning("the peer has stopped reading; closing the connection to it")
            channel.abort()
            return
        }
        var bytes = ByteBuffer()
        swap(&bytes, &unsent)
        meter.sentBytes &+= UInt64(bytes.readableBytes)
        channel.writeDirectly(bytes)
        // The bytes have usually been written by now, so the buffer can be reused.
        guard isEstablished, bytes.capacity <= Self.maxRetainedBufferBytes else { return }
        bytes.clear(minimumCapacity: bytes.capacity)
        unsent = bytes
    }

    /// Closes the connection to an incompatible peer. The link reconnects, and logs each reason
    /// once.
    func reject(_ reason: String) {
        if reason != lastRejection { logger.error("\(reason)") }
        lastRejection = reason
        channel?.close(promise: nil)
    }

    func close() {
        isClosed = true
        channel?.close(promise: nil)
    }

    // MARK: - Connecting

    /// Records the URL in the peer's hello. Without it, a member could lag behind forever:
    ///
    /// 1. The peer's URL is updated, and this member has not applied the update yet.
    /// 2. The peer restarts at its new URL, and becomes the leader.
    /// 3. This member's responses go to the old URL, so it never learns that the update committed.
    func recordAnnouncedURL(_ url: Endpoint) { announced = url }

    private func tryNextEndpoint() {
        var urls: [Endpoint] = []
        for case let url? in endpoints.map(Optional.some) + [announced, lastWorking] {
            // Never fall back from TLS to plaintext.
            if !urls.contains(url), url.isSecure || !endpoints[0].isSecure { urls.append(url) }
        }
        endpoint = urls.drop { $0 != endpoint }.dropFirst().first ?? urls[0]
        retry()
    }

    func connect() {
        guard !isClosed else { return }
        let guarded = NIOLoopBound(self, eventLoop: loop)
        dialer.connect(to: endpoint, callbacks)
            .whenFailure { error in guarded.value.connectFailed(error) }
    }

    private var callbacks: PeerFrameHandler.Callbacks {
        PeerFrameHandler.Callbacks(
            active: { [weak self] channel in self?.opened(channel) },
            frame: { [weak self] channel, frame in self?.handleFrame(channel, frame) },
            malformed: { [weak self] _, reason in
                self?.logger.warning("the peer sent a malformed frame: \(reason)")
            },
            inactive: { [weak self] channel in self?.connectionClosed(channel) })
    }

    private func opened(_ channel: Channel) {
        // `PeerDialer` creates only `SocketChannel`s.
        self.channel = (channel as! SocketChannel)
        // Above the high watermark the channel becomes unwritable, which `flush` checks.
        try? channel.syncOptions?.setOption(
            .writeBufferWaterMark,
            value: .init(low: Self.maxUnsentBytes / 2, high: Self.maxUnsentBytes))
        channel.writeAndFlush(PeerFraming.frame(hello().encoded()), promise: nil)
        loop.assumeIsolated().scheduleTask(in: dialer.timeouts.handshake) {
            [weak self, weak channel] in
            if let self, let channel, self.channel === channel, !isEstablished {
                self.channel?.abort()
            }
        }
    }

    /// Counts a frame received from the peer on its inbound connection.
    func countReceived(byteCount: Int) { meter.receivedBytes &+= UInt64(byteCount) }

    func noteErasure(_ erasure: MemberDetails.Erasure) { meter.erasure = erasure }

    /// Sends an echo request. Unless `sendEcho` awaits its response, that is not timed.
    func announceStoreID() {
        guard isEstablished else { return }
        send(PeerEcho.request(storeID: storeID()))
        if let own = erasure() { send(PeerEcho.report(own)) }
        flush()
    }

    /// Measures the round-trip time periodically, and replaces the connection if the peer stays
    /// silent, because a proxy may acknowledge bytes that it never delivers.
    private func sendEcho(on asked: SocketChannel) {
        guard channel === asked, isEstablished else { return }
        if echoSentAt == nil {
            echoSentAt = .now()
            silence = .zero
            announceStoreID()
        } else {
            silence += Self.echoInterval
            guard silence < dialer.timeouts.echo * silenceFactor else {
                logger.warning("the peer does not respond; replacing the connection to it")
                silenceFactor = min(2 * silenceFactor, Self.maxSilenceFactor)
                return asked.abort()
            }
        }
        let guarded = NIOLoopBound((self, asked), eventLoop: loop)
        loop.scheduleTask(in: Self.echoInterval) {
            let (link, asked) = guarded.value
            link.sendEcho(on: asked)
        }
    }

    private func handleFrame(_ channel: Channel, _ frame: [UInt8]) {
        if isEstablished, PeerEcho.isEcho(frame) {
            guard let asked = echoSentAt else { return }
            echoSentAt = nil
            if silence == .zero { silenceFactor = max(1, silenceFactor / 2) }
            meter.addRoundTrip(nanoseconds: (.now() - asked).nanoseconds)
            meter.heardMembers = PeerEcho.heardMembers(in: frame)
            return
        }
        if isEstablished, PeerCodec.isLagReport(frame) { return report(.lagReport(frame)) }
        switch PeerWelcome(frame) {
        case .welcome(_, let incarnation, let profile, let record):
            isEstablished = true
            meter.isActive = true
            lastWorking = endpoint
            isKnownToBeGone = false
            attempts = 0
            unsent.clear()
            logger.info("connected to peer")
            report(.connected(profile, incarnation: incarnation, record: record))
            echoSentAt = nil
            if let channel = self.channel { sendEcho(on: channel) }
        case .rejected(let reason):
            if reason != lastRejection {
                logger.error("the peer rejected this member: \(reason)")
            }
            lastRejection = reason
            channel.close(promise: nil)
            report(.rejected)
        case .removed: report(.removed)
        case nil:
            logger.error("the server at the peer URL is not a Martlet member; check the URL")
            channel.close(promise: nil)
        }
    }

    private func connectFailed(_ error: any Error) {
        meter.failures += 1
        if !isKnownToBeGone, endpoint == (lastWorking ?? endpoints[0]),
            let error = error as? ConnectError, error.isRefusal
        {
            isKnownToBeGone = true
            logger.info("the peer is not running: its port refuses connections")
            report(.processGone)
        }
        tryNextEndpoint()
    }

    private func connectionClosed(_ channel: Channel) {
        guard self.channel === channel else { return }
        self.channel = nil
        meter.recentMicroseconds = []
        meter.heardMembers = nil
        meter.failures += 1
        if isEstablished {
            isEstablished = false
            meter.isActive = false
            report(.disconnected)
            attempts = 0
            if !endpoints.contains(endpoint) { endpoint = endpoints[0] }
            connect()  // Without delay: a refused connection shows that the process died.
        } else {
            tryNextEndpoint()
        }
    }

    private func retry() {
        guard !isClosed else { return }
        let delay = Self.retryDelays[min(attempts, Self.retryDelays.count - 1)]
        attempts += 1
        let guarded = NIOLoopBound(self, eventLoop: loop)
        pendingRetry = loop.scheduleTask(in: delay) {
            guarded.value.pendingRetry = nil
            guarded.value.connect()
        }
    }

    /// Ends the backoff, if the link is in one. A peer that has just connected is reachable again,
    /// and cannot catch up before this link is.
    func retryNow() {
        guard let retry = pendingRetry.take() else { return }
        retry.cancel()
        connect()
    }
}
