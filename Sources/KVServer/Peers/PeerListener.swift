import KVCore
import Logging
import NIOCore
import RaftCore
import Replica
import SocketTransport

/// Accepts the connections of other members, checks who they are, and passes their frames on.
final class PeerListener {
    /// What a listener's owner decides and takes.
    struct Callbacks {
        /// Why the sender of a hello isn't welcome; nil when it is.
        var refusal: (PeerHello) -> String?
        /// What is on record of a member's directory.
        var record: (MemberID) -> DirectoryRecord?
        /// Takes a hello that is welcome, before anything else from its sender.
        var greeted: (PeerHello) -> Void
        /// Whether a member was removed for good.
        var isRemoved: (MemberID) -> Bool
        /// What somebody hears that wants to join, by its peer URLs; nil for nothing.
        var join: ([String]) -> PeerJoin.Answer?
        var restore: (RestoreInquiry) -> RestoreRecord?
        var fence: (Fence) -> FenceResponse?
        var frame: (MemberID, [UInt8]) -> Void
        /// A connection that will carry a snapshot; its frames go to the returned receiver.
        var snapshot: (Channel, MemberID) -> SnapshotReceiver?
    }

    /// Connections that haven't said hello within this time are closed.
    private let helloTimeout: TimeAmount

    private let loop: SocketLoop
    private let callbacks: Callbacks
    private let incarnation: UInt64
    private let profile: PeerProfile
    private let logger: Logger
    private var connections: [ObjectIdentifier: Connection] = [:]
    private var mainConnections: [MemberID: ObjectIdentifier] = [:]
    private var servers: [SocketListener] = []
    private var processes: [MemberID: Processes] = [:]

    /// Which processes have spoken as a member. One that was succeeded is dead, unless a copy of its
    /// data directory is running: then the two would take each other's connection away for ever. The one
    /// that is on record is the member; an older copy ends as soon as it hears of that.
    private struct Processes {
        /// Former ones that are remembered.
        static let maxFormer = 64

        var incarnation: UInt64
        var former: [UInt64] = []

        /// False if another process has succeeded this one, and it isn't the one on record.
        mutating func admits(_ newer: UInt64, onRecord: UInt64?) -> Bool {
            guard newer != incarnation else { return true }
            guard newer == onRecord || !former.contains(newer) else { return false }
            former.removeAll { $0 == newer }
            former = former.suffix(Self.maxFormer - 1) + [incarnation]
            incarnation = newer
            return true
        }
    }

    private struct Connection {
        var channel: Channel
        var sender: MemberID?
        var receiver: SnapshotReceiver?
    }

    init(
        loop: SocketLoop, incarnation: UInt64, profile: PeerProfile, logger: Logger,
        helloTimeout: TimeAmount, callbacks: Callbacks
    ) {
        self.helloTimeout = helloTimeout
        self.loop = loop
        self.profile = profile
        self.incarnation = incarnation
        self.logger = logger
        self.callbacks = callbacks
    }

    /// Binds the addresses.
    ///
    /// - Throws: what `SocketListener` throws of the first that can't be bound.
    func listen(on endpoints: [Endpoint], security: ListenerSecurity?) throws {
        let callbacks = handlerCallbacks
        servers = try SocketListener.all(
            of: endpoints, backlog: 128, openFiles: nil, security: security, loop: loop,
            logger: logger
        ) { channel in
            try channel.pipeline.syncOperations.addHandler(PeerFrameHandler(callbacks))
        }
    }

    func close() {
        for server in servers { server.close() }
        for connection in connections.values { connection.channel.close(promise: nil) }
    }

    /// Ends the connections of all members, and keeps listening.
    func disconnectMembers() {
        for connection in connections.values where connection.sender != nil {
            connection.channel.close(promise: nil)
        }
    }

    /// Ends the main connection of a member that broke the protocol; it will connect anew.
    func closeMain(of member: MemberID) {
        guard let key = mainConnections[member] else { return }
        connections[key]?.channel.close(promise: nil)
    }

    private var handlerCallbacks: PeerFrameHandler.Callbacks {
        PeerFrameHandler.Callbacks(
            active: { [weak self] channel in self?.opened(channel) },
            frame: { [weak self] channel, frame in self?.received(frame, on: channel) },
            malformed: { [weak self] channel, reason in
                self?.logger.warning(
                    "closing a peer connection: \(reason)",
                    metadata: ["from": "\(channel.remoteAddress?.text ?? "?")"])
            },
            inactive: { [weak self] channel in self?.closed(channel) })
    }

    private func opened(_ channel: Channel) {
        let key = ObjectIdentifier(channel)
        connections[key] = Connection(channel: channel)
        let guarded = NIOLoopBound(self, eventLoop: loop)
        // The timer holds the channel: otherwise a later connection could get the same key.
        loop.scheduleTask(in: helloTimeout) {
            guard let connection = guarded.value.connections[key], connection.sender == nil else {
                return
            }
            channel.close(promise: nil)
        }
    }

    private func closed(_ channel: Channel) {
        let key = ObjectIdentifier(channel)
        guard let connection = connections.removeValue(forKey: key) else { return }
        connection.receiver?.connectionClosed()
        if let sender = connection.sender, mainConnections[sender] == key {
            mainConnections[sender] = nil
        }
    }

    private func received(_ frame: [UInt8], on channel: Channel) {
        let key = ObjectIdentifier(channel)
        guard let connection = connections[key] else { return }
        if let receiver = connection.receiver {
            receiver.received(frame)
        } else if let sender = connection.sender {
            if PeerEcho.isEcho(frame) {
                channel.writeAndFlush(PeerFraming.frame(frame), promise: nil)
            } else {
                callbacks.frame(sender, frame)
            }
        } else {
            greeted(frame, on: channel, key: key)
        }
    }

    private func greeted(_ frame: [UInt8], on channel: Channel, key: ObjectIdentifier) {
        if let join = PeerJoin(frame) {
            if let answer = callbacks.join(join.peerURLs) {
                channel.writeAndFlush(PeerFraming.frame(answer.encoded()), promise: nil)
            }
            channel.close(promise: nil)
            return
        }
        if let inquiry = RestoreInquiry(frame) {
            let response = RestoreInquiry.response(callbacks.restore(inquiry))
            channel.writeAndFlush(PeerFraming.frame(response), promise: nil)
            channel.close(promise: nil)
            return
        }
        if let fence = Fence(frame) {
            if let response = callbacks.fence(fence) {
                channel.writeAndFlush(PeerFraming.frame(response.encoded()), promise: nil)
            }
            channel.close(promise: nil)
            return
        }
        guard let hello = PeerHello(frame) else {
            logger.warning(
                "closing a peer connection: it began with something else than a hello",
                metadata: ["from": "\(channel.remoteAddress?.text ?? "?")"])
            channel.close(promise: nil)
            return
        }
        if callbacks.isRemoved(hello.sender) {
            answer(.removed, on: channel)
            channel.close(promise: nil)
            return
        }
        if let reason = callbacks.refusal(hello) ?? refusalOfCopy(hello) {
            logger.warning("refusing a peer: \(reason)")
            answer(.refused(reason: reason), on: channel)
            channel.close(promise: nil)
            return
        }
        connections[key]!.sender = hello.sender
        switch hello.kind {
        case .main:
            // A newer connection replaces an older one: frames of a process that died, still
            // under way, must not arrive among those of its successor.
            if let old = mainConnections[hello.sender] {
                connections[old]?.channel.close(promise: nil)
                connections[old] = nil
            }
            mainConnections[hello.sender] = key
        case .snapshot:
            guard let receiver = callbacks.snapshot(channel, hello.sender) else {
                answer(.refused(reason: "a snapshot is being received already"), on: channel)
                channel.close(promise: nil)
                return
            }
            connections[key]!.receiver = receiver
        }
        callbacks.greeted(hello)
        answer(
            .welcome(
                version: PeerHello.version, incarnation: incarnation, profile: profile,
                record: callbacks.record(hello.sender)),
            on: channel)
    }

    private func refusalOfCopy(_ hello: PeerHello) -> String? {
        let admits = processes[hello.sender, default: Processes(incarnation: hello.incarnation)]
            .admits(hello.incarnation, onRecord: callbacks.record(hello.sender)?.start)
        guard !admits else { return nil }
        return """
            another process has come as member \(String(hello.sender, radix: 16)) since; a copy of its \
            data directory is running somewhere. Stop one of the two
            """
    }

    private func answer(_ welcome: PeerWelcome, on channel: Channel) {
        channel.writeAndFlush(PeerFraming.frame(welcome.encoded()), promise: nil)
    }
}
