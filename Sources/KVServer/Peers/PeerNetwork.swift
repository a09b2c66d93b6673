import EtcdWire
import KVCore
import Logging
import MartletDurableLog
import MartletRaftCore
import MartletRelease
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Manages the connections to other members: one outbound and one inbound per peer, and one more
/// for each snapshot transfer. Use it only on the replica's event loop.
final class PeerNetwork {
    private let identity: DirectoryIdentity
    private let incarnation: UInt64
    private let settings: ReplicaSettings
    private let loop: SocketLoop
    private let security: ConnectionSecurity
    /// Reads the chunks of outgoing snapshots.
    private let readDisk: DiskThread
    private let directory: String
    /// Writes and loads incoming snapshots. It is a separate thread because the sender waits for
    /// each chunk, which must not queue behind this member's own snapshot. It is lazy because most
    /// members never receive one, and not throttled because a member that lacks one logs nothing.
    private lazy var receivingDisk = DiskThread(directory: directory)
    private let logger: Logger
    let store: StoreIdentity
    /// The outbound links. There are so few that a linear search is faster than hashing.
    @exclusivity(unchecked) private var links: [PeerLink] = []
    /// Whether a frame was queued on any link since the last flush.
    @exclusivity(unchecked) private var isUnflushed = false
    private var listener: PeerListener?
    private var members: [ClusterMember] = []
    /// Peers that sent a hello but are not in this member's membership. This member is then behind:
    /// it was down while they were added, or its leader's snapshot predates them. It must respond
    /// to them to catch up.
    private var unknownPeers: [ClusterMember] = []
    /// This exceeds the number of members plausibly added while one member is down.
    private static let maxUnknownPeers = 16
    private var removedIDs: [MemberID] = []
    private var clusterVersion = ClusterVersionRecord.firstVersion
    private var snapshotReceiver: SnapshotReceiver?
    private var snapshotSenders: [MemberID: SnapshotSender] = [:]
    /// Delivers events to the replica. It is set once, before any connection is made.
    @exclusivity(unchecked) var deliver: (ReplicaEvent) -> Void = { _ in }
    /// Returns the cluster's record of a member's data directory.
    var directoryRecord: (MemberID) -> DirectoryRecord? = { _ in nil }
    /// Returns whether a record contradicts this member's data directory.
    var isContradicted: (DirectoryRecord) -> Bool = { _ in false }
    var isOnlyVoter: () -> Bool = { false }
    /// Keeps this member out of consensus until it has connected to a peer.
    var suspend: (MemberID) -> Void = { _ in }
    /// Called once when this member learns of its removal, from its own state or from a peer.
    var wasRemoved: () -> Void = {}
    private var hasReportedRemoval = false
    /// Returns a member's recorded directory ID, and whether this member has a leader.
    var onRecord: (MemberID) -> (directoryID: [UInt8], hasLeader: Bool) = { _ in ([], false) }
    /// Called when the peer at an endpoint rejects this member, or expects another member here. In
    /// the second case, `caller` is the peer's cluster.
    var wasRejected: (Endpoint, _ caller: UInt64?) -> Void = { _, _ in }
    /// Called for a TLS handshake at a plaintext port.
    var refusedTLS: () -> Void = {}
    /// Returns the members that this one hears, if it is the leader.
    var heardMembers: () -> [MemberID]? = { nil }
    var ownErasure: () -> MemberDetails.Erasure? = { nil }
    /// Set if the cluster began with a restore for several members.
    var restore: RestoreCoordinator?
    var origin: OriginExchange?
    /// Handles a restored cluster's request to fence this member.
    var fence: (Fence) -> FenceResponse? = { _ in nil }
    /// The reason why this member is isolated from its peers; nil unless it is fenced.
    private var isolationReason: String?

    init(
        identity: DirectoryIdentity, incarnation: UInt64, settings: ReplicaSettings,
        loop: SocketLoop, security: ConnectionSecurity,
        directory: String, readDisk: DiskThread, logger: Logger
    ) {
        self.identity = identity
        self.incarnation = incarnation
        self.settings = settings
        self.loop = loop
        self.security = security
        self.readDisk = readDisk
        self.directory = directory
        self.logger = logger
        store = StoreIdentity(of: identity, directory: directory, thread: readDisk, logger: logger)
        store.changed = { [unowned self] in
            for link in links { link.announceStoreID() }
        }
    }

    /// Starts listening and connects to the peers.
    ///
    /// - Throws: The `SocketListener` error for an address that cannot be bound.
    func start(
        listeningOn endpoints: [Endpoint], status: MemberStatus
    ) throws {
        let listener = PeerListener(
            loop: loop, incarnation: incarnation, profile: settings.profile, logger: logger,
            helloTimeout: security.dialer.timeouts.handshake,
            callbacks: PeerListener.Callbacks(
                rejectionReason: { [weak self] hello in self?.rejectionReason(of: hello) },
                record: { [weak self] member in self?.directoryRecord(member) },
                helloAccepted: { [weak self] hello in
                    self?.recordAnnouncedURL(of: hello)
                    self?.link(to: hello.sender)?.retryNow()
                },
                isRemoved: { [weak self] member in self?.removedIDs.contains(member) ?? false },
                join: { [weak self] urls in self?.joinResponse(for: urls) },
                restore: { [weak self] inquiry in self?.restore?.respond(to: inquiry) },
                fence: { [weak self] fence in self?.fence(fence) },
                origin: { [weak self] notice in self?.received(notice) },
                refusedTLS: { [weak self] in self?.refusedTLS() },
                heardMembers: { [weak self] in self?.heardMembers() },
                storeID: { [weak self] peer, id in self?.store.receive(id, from: peer) },
                erasure: { [weak self] peer, erasure in self?.link(to: peer)?.noteErasure(erasure)
                },
                frame: { [weak self] peer, frame in self?.received(frame, from: peer) },
                snapshot: { [weak self] channel, peer in self?.receiver(on: channel, from: peer) }
            ))
        self.listener = listener
        membersChanged(status)
        try listener.listen(on: endpoints, security: security.members)
    }

    func close() {
        restore?.close()
        listener?.close()
        for link in links { link.close() }
        links.removeAll()
        for sender in snapshotSenders.values { sender.cancel() }
        if snapshotReceiver != nil { receivingDisk.close() }
    }

    /// Closes all peer links and rejects new ones until this process exits.
    func isolate(reason: String) {
        isolationReason = reason
        restore?.close()
        restore = nil
        listener?.disconnectMembers()
        for link in links { link.close() }
        links.removeAll()
    }

    private func link(to peer: MemberID) -> PeerLink? {
        for link in links where link.peer == peer { return link }
        return nil
    }

    func send(_ frame: [UInt8], to peer: MemberID) {
        if PeerCodec.isLagReport(frame), listener?.sendBack(frame, to: peer) == true { return }
        link(to: peer)?.send(frame)
        isUnflushed = true
    }

    func flush() {
        guard isUnflushed else { return }
        isUnflushed = false
        for link in links { link.flush() }
    }

    private func received(_ frame: [UInt8], from peer: MemberID) {
        link(to: peer)?.countReceived(byteCount: frame.count + PeerFraming.headerBytes)
        deliver(.peerFrame(peer, frame))
    }

    private func received(_ notice: OriginNotice) {
        origin?.receive(notice, peers: links.map(\.endpoint))
    }

    /// The counters of the link to each peer.
    var meters: [(peer: MemberID, meter: PeerMeter)] { links.map { ($0.peer, $0.meter) } }

    func fault(_ fault: PeerFault, of peer: MemberID) {
        logger.warning(
            "a peer violated the protocol: \(fault.reason)",
            metadata: ["peer": "\(String(peer, radix: 16))"])
        listener?.closeMain(of: peer)
    }

    /// Disconnects a peer whose release does not support the cluster version.
    func tooOld(_ peer: MemberID) { link(to: peer)?.reject(upgradeMessage(peer)) }

    private func upgradeMessage(_ peer: MemberID) -> String {
        let name = members.first { $0.id == peer }?.name ?? ""
        return """
            member \(String(peer, radix: 16)) ("\(name)") runs a release that does not support \
            cluster version \(requiredVersion); \(Release.upgradePath)
            """
    }

    private var requiredVersion: UInt32 { max(clusterVersion, ClusterVersionRecord.minimumVersion) }

    /// Connects to added members and disconnects from removed ones.
    func membersChanged(_ status: MemberStatus) {
        if status.clusterVersion > clusterVersion, !members.isEmpty {
            logger.info(
                "cluster version raised to \(status.clusterVersion); older releases can no longer join"
            )
        }
        members = status.members
        removedIDs = status.removedIDs
        clusterVersion = status.clusterVersion
        unknownPeers.removeAll { stranger in
            members.contains { $0.id == stranger.id } || removedIDs.contains(stranger.id)
        }
        updateLinks()
        if removedIDs.contains(identity.memberID) { reportRemoval() }
    }

    private func reportRemoval() {
        guard !hasReportedRemoval else { return }
        hasReportedRemoval = true
        wasRemoved()
    }

    private func updateLinks() {
        guard isolationReason == nil else { return }
        let members = members + unknownPeers
        for member in members where member.endpoint != nil {
            link(to: member.id)?.endpoints = member.endpoints
        }
        for member in members where member.id != identity.memberID && link(to: member.id) == nil {
            guard let endpoint = member.endpoint else {
                logger.error(
                    "a member has no usable peer URL", metadata: ["urls": "\(member.peerURLs)"])
                continue
            }
            let peer = member.id
            let link = PeerLink(
                peer: peer, endpoints: member.endpoints, dialer: security.dialer,
                hello: { [unowned self] in hello(.main, to: peer) },
                storeID: { [store] in store.id }, erasure: { [weak self] in self?.ownErasure() },
                logger: logger
            ) { [weak self] report in
                switch report {
                case .connected(let profile, let incarnation, let record):
                    self?.listener?.setResponder(incarnation, of: peer)
                    if let record { self?.deliver(.directoryRecord(record)) }
                    self?.deliver(.peerProfile(peer, profile))
                    self?.deliver(.peerConnected(peer))
                    self?.origin?.tell(self?.link(to: peer)?.endpoint ?? endpoint)
                case .disconnected:
                    self?.listener?.setResponder(nil, of: peer)
                    self?.deliver(.peerDisconnected(peer))
                case .processGone: self?.deliver(.peerProcessGone(peer))
                case .rejected: self?.wasRejected(self?.link(to: peer)?.endpoint ?? endpoint, nil)
                case .removed: self?.reportRemoval()
                case .lagReport(let frame): self?.received(frame, from: peer)
                }
            }
            links.append(link)
            link.connect()
        }
        let isGone = { [members] (link: PeerLink) in !members.contains { $0.id == link.peer } }
        let gone = links.filter(isGone)
        links.removeAll(where: isGone)
        for link in gone {
            link.close()
            // The peer learns of its removal when it reconnects.
            listener?.closeMain(of: link.peer)
        }
    }

    /// Adds a link to an unknown member, using the URL in its hello. Returns false if the URL is
    /// invalid.
    private func addUnknownPeer(_ hello: PeerHello) -> Bool {
        if unknownPeers.contains(where: { $0.id == hello.sender && $0.peerURLs == [hello.url] }) {
            return true
        }
        let stranger = ClusterMember(id: hello.sender, peerURLs: [hello.url], role: .learner)
        guard stranger.endpoint != nil else { return false }
        logger.info(
            "connecting to a peer that is not yet in this member's membership",
            metadata: ["peer": "\(String(hello.sender, radix: 16))", "endpoint": "\(hello.url)"])
        unknownPeers.removeAll { $0.id == stranger.id }
        unknownPeers = unknownPeers.suffix(Self.maxUnknownPeers - 1) + [stranger]
        updateLinks()
        return true
    }

    /// Returns the response to a join request, or nil if this member cannot give one, for example
    /// because it has no membership yet.
    private func joinResponse(for urls: [String]) -> PeerJoin.Response? {
        guard !members.isEmpty, isolationReason == nil, restore?.isActive ?? true else {
            return nil
        }
        return PeerJoin(peerURLs: urls).response(
            clusterID: identity.clusterID, members: members, onRecord: onRecord)
    }

    private func hello(_ kind: PeerHello.LinkKind, to peer: MemberID) -> PeerHello {
        PeerHello(
            kind: kind, clusterID: identity.clusterID, sender: identity.memberID, receiver: peer,
            directoryID: identity.directoryID, incarnation: incarnation,
            url: members.first { $0.id == identity.memberID }?.endpoint?.description ?? "",
            record: directoryRecord(peer))
    }

    /// Returns the reason to reject a hello, or nil to accept it. Both sides log the text.
    private func rejectionReason(of hello: PeerHello) -> String? {
        if let isolationReason { return isolationReason }
        let sender = String(hello.sender, radix: 16)
        guard hello.lowestVersion <= PeerHello.version, PeerHello.version <= hello.highestVersion
        else {
            return """
                member \(sender) supports peer protocol versions \(hello.lowestVersion) to \
                \(hello.highestVersion), but this member uses \(PeerHello.version)
                """
        }
        if hello.clusterID != identity.clusterID || hello.receiver != identity.memberID,
            let endpoint = try? Endpoint(hello.url, flag: "a peer URL")
        {
            wasRejected(endpoint, hello.clusterID)
        }
        guard hello.clusterID == identity.clusterID else {
            return """
                member \(sender) belongs to cluster \(String(hello.clusterID, radix: 16)), but \
                this member belongs to \(String(identity.clusterID, radix: 16)); check \
                --initial-cluster and --initial-cluster-token
                """
        }
        guard hello.receiver == identity.memberID else {
            return """
                member \(sender) expects member \(String(hello.receiver, radix: 16)) at this URL, \
                but this is \(String(identity.memberID, radix: 16)); check the peer URLs
                """
        }
        guard hello.capabilities.clusterVersion >= requiredVersion else {
            return upgradeMessage(hello.sender)
        }
        if let record = hello.record, isContradicted(record) { return judge(record, in: hello) }
        guard let known = members.first(where: { $0.id == hello.sender }) else {
            return addUnknownPeer(hello)
                ? nil : "\(sender) is not a member of this cluster; check whether it was removed"
        }
        let directory = hello.directoryID.bytes
        if !known.directoryID.isEmpty, known.directoryID != directory {
            return """
                member \(sender) restarted with a different data directory, so its votes and \
                acknowledged entries are lost; remove the member and add it again
                """
        }
        return nil
    }

    /// Executes the verdict on an `Accusation`, and returns the reason to reject its hello.
    private func judge(_ record: DirectoryRecord, in hello: PeerHello) -> String {
        let accusation = Accusation(
            caller: hello.incarnation, responder: listener?.responder(of: hello.sender),
            isOnlyVoter: isOnlyVoter(),
            isStartRecorded: directoryRecord(identity.memberID)?.start == incarnation)
        switch accusation.verdict {
        case .stop: deliver(.directoryRecord(record))
        case .dismiss: break
        case .suspend:
            suspend(hello.sender)
            // A stale directory may predate the peer, or its present URL.
            if !members.contains(where: { $0.id == hello.sender }) { _ = addUnknownPeer(hello) }
            recordAnnouncedURL(of: hello)
        }
        let receiver = String(identity.memberID, radix: 16)
        let sender = String(hello.sender, radix: 16)
        return """
            member \(sender) remembers a history that member \(receiver) does not have; if \
            \(sender) runs on a copied disk, stop it, and otherwise \(receiver) has a stale data directory
            """
    }

    private func recordAnnouncedURL(of hello: PeerHello) {
        guard let url = try? Endpoint(hello.url, flag: "a peer URL") else { return }
        link(to: hello.sender)?.recordAnnouncedURL(url)
    }

    // MARK: - Snapshots

    func sendSnapshot(_ file: String, term: Term, to peer: MemberID) {
        guard let link = link(to: peer), let index = SnapshotName.index(file) else {
            deliver(.snapshotSent(to: peer, term: term, .failed("there is no link to the peer")))
            return
        }
        logger.info(
            "sending a snapshot",
            metadata: ["peer": "\(String(peer, radix: 16))", "index": "\(index)"])
        let sender = SnapshotSender(
            file: file, index: index, term: term, hello: hello(.snapshot, to: peer),
            dialer: security.dialer,
            disk: readDisk, progressTimeout: security.dialer.timeouts.snapshot
        ) { [weak self] delivery in
            let metadata: Logger.Metadata = [
                "peer": "\(String(peer, radix: 16))", "index": "\(index)",
            ]
            switch delivery {
            case .delivered: self?.logger.info("snapshot sent", metadata: metadata)
            case .failed(let reason):
                self?.logger.warning("cannot send a snapshot: \(reason)", metadata: metadata)
            case .damaged(let error):
                self?.logger.warning("cannot send a snapshot: \(error.cause)", metadata: metadata)
            }
            self?.snapshotSenders[peer] = nil
            self?.deliver(.snapshotSent(to: peer, term: term, delivery))
        }
        snapshotSenders[peer] = sender
        sender.start(to: link.endpoint)
    }

    func cancelSnapshot(to peer: MemberID) { snapshotSenders[peer]?.cancel() }

    private func receiver(on channel: Channel, from peer: MemberID) -> SnapshotReceiver {
        // A new transfer replaces the old one, whose sender may have vanished without closing it.
        snapshotReceiver?.abandon()
        logger.info(
            "receiving a snapshot", metadata: ["peer": "\(String(peer, radix: 16))"])
        let receiver = SnapshotReceiver(
            channel: channel, disk: receivingDisk, clusterID: identity.clusterID,
            limits: settings.store, logger: logger
        ) { [weak self] snapshot, term in
            self?.deliver(.snapshotReceived(snapshot, from: peer, term: term))
        }
        snapshotReceiver = receiver
        return receiver
    }
}

extension ClusterMember {
    /// The member's first peer URL; nil if it is missing or invalid.
    fileprivate var endpoint: Endpoint? {
        peerURLs.first.flatMap { try? Endpoint($0, flag: "a member's peer URL") }
    }

    /// The URLs to dial, in order. All have the first URL's scheme, so TLS never falls back to
    /// plaintext.
    fileprivate var endpoints: [Endpoint] {
        Endpoint.all(peerURLs).filter { $0.isSecure == endpoint?.isSecure }
    }
}

extension DirectoryID {
    /// The ID in the form stored in the member table.
    var bytes: [UInt8] {
        [high, low].flatMap { half in
            (0..<8).map { UInt8(truncatingIfNeeded: half >> (56 - 8 * $0)) }
        }
    }
}
