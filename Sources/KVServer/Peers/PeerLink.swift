import KVCore
import Logging
import NIOCore
import RaftCore
import Replica
import SocketTransport

/// The connection this member opened to one peer, kept up for as long as the peer is a member.
///
/// What it reports of a break is the evidence that failover rests on: a process that died resets
/// its connections, and its port refuses. A peer that is only slow, or behind a broken network,
/// doesn't refuse. While a process dies the kernel may close its connections before its listening
/// socket, so that the first reconnect still succeeds and is reset: the refusal counts whenever it
/// comes, as long as the peer hasn't said welcome again.
final class PeerLink {
    /// What a link reports.
    enum Report {
        /// The peer says who it is, and what is on record of this member's directory.
        case connected(PeerProfile, record: DirectoryRecord?)
        case disconnected
        /// Nobody listens there: the link broke and a reconnect was refused, or the first attempt was.
        case processGone
        /// The peer won't have this member.
        case refused
        /// The peer says that this member was removed from the cluster.
        case removed
    }

    /// Unsent bytes at which a peer counts as not reading: the window of consensus is far smaller.
    static let maxUnsentBytes = 64 << 20
    /// A link at rest keeps no larger buffer than this.
    private static let keptBufferBytes = 256 << 10
    private static let retryDelays: [TimeAmount] = [
        .milliseconds(1), .milliseconds(10), .milliseconds(20), .milliseconds(50),
        .milliseconds(100), .milliseconds(250), .milliseconds(500),
    ]

    let peer: MemberID
    /// The peer's URLs. After a failed connection attempt the next one is tried.
    let endpoints: [Endpoint]
    private var endpointIndex = 0
    /// Only a refusal at the URL that worked last shows that the process is gone.
    private var lastWorkingIndex = 0
    /// The URL that the peer itself gave last, if it is not among `endpoints`. It is tried after them.
    private var announced: Endpoint?
    var endpoint: Endpoint {
        endpointIndex < endpoints.count ? endpoints[endpointIndex] : announced ?? endpoints[0]
    }
    private let dialer: PeerDialer
    private var loop: SocketLoop { dialer.loop }
    /// What is said when a connection is open; it changes.
    private let hello: () -> PeerHello
    private let logger: Logger
    private let report: (Report) -> Void

    @exclusivity(unchecked) private var channel: SocketChannel?
    @exclusivity(unchecked) private var isWelcome = false
    private var isKnownToBeGone = false
    private var attempts = 0
    @exclusivity(unchecked) private var unsent = ByteBuffer()
    private var isClosed = false
    private var lastRefusal = ""
    /// What is counted, from the link's beginning.
    @exclusivity(unchecked) private(set) var meter = PeerMeter()
    private static let echoInterval = TimeAmount.seconds(1)
    /// When the peer was asked for an echo that hasn't come.
    private var askedForEcho: NIODeadline?
    /// How long that echo has been awaited, not counting pauses of this process.
    private var silence: TimeAmount = .zero
    /// Doubles when a silent connection is replaced: on a slow link, an echo may just be waiting
    /// behind entries.
    private var silenceFactor: Int = 1
    private static let maxSilenceFactor: Int = 16

    init(
        peer: MemberID, endpoints: [Endpoint], dialer: PeerDialer, hello: @escaping () -> PeerHello,
        logger: Logger,
        report: @escaping (Report) -> Void
    ) {
        self.peer = peer
        self.endpoints = endpoints
        self.dialer = dialer
        self.hello = hello
        self.report = report
        var logger = logger
        logger[metadataKey: "peer"] = "\(String(peer, radix: 16))"
        logger[metadataKey: "endpoint"] = "\(endpoints.map(\.description).joined(separator: ","))"
        self.logger = logger
    }

    /// Queues a frame; it is dropped when the link is down. `flush` sends what is queued.
    func send(_ frame: [UInt8]) {
        guard isWelcome else {
            meter.failures += 1
            return
        }
        PeerFraming.append(frame, to: &unsent)
    }

    func flush() {
        guard let channel, isWelcome, unsent.readableBytes > 0 else { return }
        guard channel.isWritable else {
            logger.warning("the peer doesn't read; closing the link to it")
            channel.abort()
            return
        }
        var bytes = ByteBuffer()
        swap(&bytes, &unsent)
        meter.sentBytes &+= UInt64(bytes.readableBytes)
        channel.writeDirectly(bytes)
        // Mostly all is written by now, and the buffer serves again.
        guard isWelcome, bytes.capacity <= Self.keptBufferBytes else { return }
        bytes.clear(minimumCapacity: bytes.capacity)
        unsent = bytes
    }

    /// Lets go of a peer that is of no use as it is; it is tried again, and the reason told once.
    func refuse(_ reason: String) {
        if reason != lastRefusal { logger.error("\(reason)") }
        lastRefusal = reason
        channel?.close(promise: nil)
    }

    func close() {
        isClosed = true
        channel?.close(promise: nil)
    }

    // MARK: - Connecting

    /// Takes note of the URL in the peer's hello. Otherwise a member could stay behind for ever:
    ///
    /// 1. The peer's URL is updated, and this member does not apply that yet.
    /// 2. The peer restarts at its new URL, and becomes the leader.
    /// 3. This member's responses go to the old URL, so it never learns that the update committed.
    func noteAnnounced(_ url: Endpoint) {
        // A failure over TLS never leads to a plaintext connection.
        guard !endpoints.contains(url), url.isSecure || !endpoints[0].isSecure else { return }
        announced = url
    }

    private func tryNextEndpoint() {
        endpointIndex = (endpointIndex + 1) % (endpoints.count + (announced == nil ? 0 : 1))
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
            frame: { [weak self] channel, frame in self?.answered(channel, frame) },
            malformed: { [weak self] _, reason in
                self?.logger.warning("the peer sent garbage: \(reason)")
            },
            inactive: { [weak self] channel in self?.broke(channel) })
    }

    private func opened(_ channel: Channel) {
        // `PeerDialer` makes no other.
        self.channel = (channel as! SocketChannel)
        // From then on the channel isn't writable.
        try? channel.syncOptions?.setOption(
            .writeBufferWaterMark,
            value: .init(low: Self.maxUnsentBytes / 2, high: Self.maxUnsentBytes))
        channel.writeAndFlush(PeerFraming.frame(hello().encoded()), promise: nil)
        loop.assumeIsolated().scheduleTask(in: dialer.timeouts.handshake) {
            [weak self, weak channel] in
            if let self, let channel, self.channel === channel, !isWelcome { self.channel?.abort() }
        }
    }

    /// The peer sent a frame of this size on its own link.
    func noteReceived(byteCount: Int) { meter.receivedBytes &+= UInt64(byteCount) }

    /// Measures a round trip now and then, and replaces the connection if the peer stays silent: a
    /// proxy may acknowledge bytes that it never delivers.
    private func askForEcho(on asked: SocketChannel) {
        guard channel === asked, isWelcome else { return }
        if askedForEcho == nil {
            (askedForEcho, silence) = (.now(), .zero)
            send(PeerEcho.frame)
            flush()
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
            link.askForEcho(on: asked)
        }
    }

    private func answered(_ channel: Channel, _ frame: [UInt8]) {
        if isWelcome, PeerEcho.isEcho(frame), let asked = askedForEcho {
            askedForEcho = nil
            if silence == .zero { silenceFactor = max(1, silenceFactor / 2) }
            meter.addRoundTrip(nanoseconds: (.now() - asked).nanoseconds)
            return
        }
        switch PeerWelcome(frame) {
        case .welcome(_, _, let profile, let record):
            isWelcome = true
            lastWorkingIndex = endpointIndex
            isKnownToBeGone = false
            attempts = 0
            unsent.clear()
            logger.info("connected to peer")
            report(.connected(profile, record: record))
            askedForEcho = nil
            if profile.abilities.contains(.echoes), let channel = self.channel {
                askForEcho(on: channel)
            }
        case .refused(let reason):
            if reason != lastRefusal {
                logger.error("the peer refuses this member: \(reason)")
            }
            lastRefusal = reason
            channel.close(promise: nil)
            report(.refused)
        case .removed: report(.removed)
        case nil:
            logger.error("what answers there is no Martlet member")
            channel.close(promise: nil)
        }
    }

    private func connectFailed(_ error: any Error) {
        meter.failures += 1
        if !isKnownToBeGone, endpointIndex == lastWorkingIndex, let error = error as? ConnectError,
            error.isRefusal
        {
            isKnownToBeGone = true
            logger.info("the peer isn't running: its port refuses connections")
            report(.processGone)
        }
        tryNextEndpoint()
    }

    private func broke(_ channel: Channel) {
        guard self.channel === channel else { return }
        self.channel = nil
        meter.recentMicroseconds = []
        meter.failures += 1
        if isWelcome {
            isWelcome = false
            report(.disconnected)
            attempts = 0
            connect()  // At once: a refusal now is evidence.
        } else {
            tryNextEndpoint()
        }
    }

    private func retry() {
        guard !isClosed else { return }
        let delay = Self.retryDelays[min(attempts, Self.retryDelays.count - 1)]
        attempts += 1
        let guarded = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleTask(in: delay) { guarded.value.connect() }
    }
}
