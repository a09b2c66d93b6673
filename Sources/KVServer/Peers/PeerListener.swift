import EtcdWire
import KVCore
import Logging
import MartletRaftCore
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Accepts connections from other members, checks their identity, and delivers their frames.
final class PeerListener {
    /// The decisions and events that the listener delegates to its owner.
    struct Callbacks {
        /// Returns the reason to reject a hello, or nil to accept it.
        var rejectionReason: (PeerHello) -> String?
        /// Returns the cluster's record of a member's data directory.
        var record: (MemberID) -> DirectoryRecord?
        /// Called with an accepted hello, before any other frame from its sender.
        var helloAccepted: (PeerHello) -> Void
        /// Returns whether a member was permanently removed.
        var isRemoved: (MemberID) -> Bool
        /// Returns the response to a join request with these peer URLs, or nil to send none.
        var join: ([String]) -> PeerJoin.Response?
        var restore: (RestoreInquiry) -> RestoreRecord?
        var fence: (Fence) -> FenceResponse?
        var origin: (OriginNotice) -> Void
        /// Called for a TLS handshake at a plaintext port.
        var refusedTLS: () -> Void
        /// Returns the members that this one hears, if it is the leader.
        var heardMembers: () -> [MemberID]?
        /// Called with the store ID that a member announces.
        var storeID: (MemberID, UInt64) -> Void
        /// Called with a member's report of its erasure.
        var erasure: (MemberID, MemberDetails.Erasure) -> Void
        var frame: (MemberID, [UInt8]) -> Void
        /// Returns the receiver for the frames of a snapshot connection, or nil to reject it.
        var snapshot: (Channel, MemberID) -> SnapshotReceiver?
    }

    /// Connections that send no hello within this time are closed.
    private let helloTimeout: TimeAmount

    private let loop: SocketLoop
    private let callbacks: Callbacks
    private let incarnation: UInt64
    private let profile: PeerProfile
    private let logger: Logger
    private var connections: [ObjectIdentifier: Connection] = [:]
    private var mainConnections: [MemberID: ObjectIdentifier] = [:]
    private var servers: [SocketListener] = []
    private var incarnations: [MemberID: PeerIncarnations] = [:]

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
    /// - Throws: The `SocketListener` error for the first address that cannot be bound.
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

    /// Closes the connections of all members, and keeps listening.
    func disconnectMembers() {
        for connection in connections.values where connection.sender != nil {
            connection.channel.close(promise: nil)
        }
    }

    /// Closes a member's main connection, for example after a protocol violation. The member
    /// reconnects.
    func closeMain(of member: MemberID) {
        guard let key = mainConnections[member] else { return }
        connections[key]?.channel.close(promise: nil)
    }

    /// Records which process responds at a member's peer URL, or nil if none does.
    func setResponder(_ incarnation: UInt64?, of member: MemberID) {
        incarnations[member, default: PeerIncarnations()].setResponder(incarnation)
    }

    func responder(of member: MemberID) -> UInt64? { incarnations[member]?.currentResponder }

    /// Sends a frame on a member's own connection, where no entries queue in this direction.
    /// Returns false if there is no such connection.
    func sendBack(_ frame: [UInt8], to member: MemberID) -> Bool {
        guard let key = mainConnections[member], let channel = connections[key]?.channel,
            channel.isWritable
        else { return false }
        channel.writeAndFlush(PeerFraming.frame(frame), promise: nil)
        return true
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
            inactive: { [weak self] channel in self?.closed(channel) },
            refusedTLS: callbacks.refusedTLS)
    }

    private func opened(_ channel: Channel) {
        let key = ObjectIdentifier(channel)
        connections[key] = Connection(channel: channel)
        let guarded = NIOLoopBound(self, eventLoop: loop)
        // The timer retains the channel, so that a later connection cannot get the same key.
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
                if let own = PeerEcho.erasure(in: frame) { return callbacks.erasure(sender, own) }
                if let id = PeerEcho.storeID(in: frame) { callbacks.storeID(sender, id) }
                let response: [UInt8] = PeerEcho.response(heard: callbacks.heardMembers())
                channel.writeAndFlush(PeerFraming.frame(response), promise: nil)
            } else {
                callbacks.frame(sender, frame)
            }
        } else {
            handleFirstFrame(frame, on: channel, key: key)
        }
    }

    private func handleFirstFrame(_ frame: [UInt8], on channel: Channel, key: ObjectIdentifier) {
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
        if let notice = OriginNotice(frame) {
            callbacks.origin(notice)
            channel.writeAndFlush(PeerFraming.frame(OriginNotice.response), promise: nil)
            channel.close(promise: nil)
            return
        }
        guard let hello = PeerHello(frame) else {
            logger.warning(
                "closing a peer connection: its first frame is not a hello",
                metadata: ["from": "\(channel.remoteAddress?.text ?? "?")"])
            channel.close(promise: nil)
            return
        }
        if callbacks.isRemoved(hello.sender) {
            respond(.removed, on: channel)
            channel.close(promise: nil)
            return
        }
        if let reason = callbacks.rejectionReason(hello) ?? duplicateProcessRejection(hello) {
            logger.warning("rejecting a peer: \(reason)")
            respond(.rejected(reason: reason), on: channel)
            channel.close(promise: nil)
            return
        }
        connections[key]!.sender = hello.sender
        switch hello.kind {
        case .main:
            // A new connection replaces the old one, so that in-flight frames of a dead process
            // cannot interleave with those of its successor.
            if let old = mainConnections[hello.sender] {
                connections[old]?.channel.close(promise: nil)
                connections[old] = nil
            }
            mainConnections[hello.sender] = key
        case .snapshot:
            guard let receiver = callbacks.snapshot(channel, hello.sender) else {
                respond(
                    .rejected(reason: "another snapshot is already being received"), on: channel)
                channel.close(promise: nil)
                return
            }
            connections[key]!.receiver = receiver
        }
        callbacks.helloAccepted(hello)
        respond(
            .welcome(
                version: PeerHello.version, incarnation: incarnation, profile: profile,
                record: callbacks.record(hello.sender)),
            on: channel)
    }

    private func duplicateProcessRejection(_ hello: PeerHello) -> String? {
        let onRecord: UInt64? = callbacks.record(hello.sender)?.start
        let isConnected: Bool = mainConnections[hello.sender] != nil
        let isAdmitted: Bool = incarnations[hello.sender, default: PeerIncarnations()]
            .admit(hello.incarnation, onRecord: onRecord, isConnected: isConnected)
        guard !isAdmitted else { return nil }
        return """
            another process has since connected as member \(String(hello.sender, radix: 16)), so \
            a copy of its data directory is running; stop the process that the member's peer URL \
            does not lead to
            """
    }

    private func respond(_ welcome: PeerWelcome, on channel: Channel) {
        channel.writeAndFlush(PeerFraming.frame(welcome.encoded()), promise: nil)
    }
}
