import KVCore
import Logging
import MartletReplica
import MartletSocketTransport
import NIOCore

/// Queries the peers that do not recognize this member, and executes `DuplicateBootstrapDecision`.
///
/// Two clusters with a member at one address keep rejecting each other's connections, so the
/// decision is taken again for as long as that lasts. Used on its loop only.
final class DuplicateBootstrapDetector {
    /// A peer dials twice a second, and an inquiry that gets no response takes a few seconds.
    private static let noticeLifetime: TimeAmount = .seconds(10)
    private static let maxInquiries: Int = 16
    /// A peer keeps dialing at its full rate, unlike most probes.
    private static let maxTLSInterval: TimeAmount = .milliseconds(1_500)
    private static let minTLSDuration: TimeAmount = .seconds(6)

    private let replica: ReplicaLoop
    private let restore: RestoreMark?
    private var isUnused: Bool
    private let supersededClusterID: UInt64?
    private let dialer: PeerDialer
    private let logger: Logger
    private let stop: (StartupError) -> Void
    private var inquiries: Set<Endpoint> = []
    private var latest: (notice: String, until: NIODeadline)?
    /// The current series of TLS handshakes at a plaintext peer port.
    private var tlsAttempts: (first: NIODeadline, last: NIODeadline) = (.distantPast, .distantPast)

    init(
        replica: ReplicaLoop, restore: RestoreMark?, isUnused: Bool, superseding source: UInt64?,
        dialer: PeerDialer,
        logger: Logger,
        stop: @escaping (StartupError) -> Void
    ) {
        self.replica = replica
        self.restore = restore
        self.isUnused = isUnused
        supersededClusterID = source
        self.dialer = dialer
        self.logger = logger
        self.stop = stop
    }

    /// Why this member may be a second cluster, although it serves.
    var notice: String? { latest.flatMap { .now() < $0.until ? $0.notice : nil } }

    func startServing() { isUnused = false }

    /// Queries a peer, unless that is in progress. A skipped peer triggers another inquiry later.
    func inquire(_ endpoint: Endpoint, caller: UInt64?) {
        let status: MemberStatus = replica.status
        guard let own = status.members.first(where: { $0.id == status.id }),
            inquiries.count < Self.maxInquiries, inquiries.insert(endpoint).inserted
        else { return }
        let guarded = NIOLoopBound(self, eventLoop: dialer.loop)
        JoinInquiry.send(endpoint, for: own.peerURLs, by: dialer).whenComplete { result in
            guarded.value.inquiries.remove(endpoint)
            let reply: JoinInquiry.Reply = (try? result.get()) ?? .unreachable
            guarded.value.decide(caller: caller, reply: reply)
        }
    }

    /// Handles a TLS handshake at a plaintext peer port that may be a member's.
    func refusedTLS() {
        let now: NIODeadline = .now()
        if now > tlsAttempts.last + Self.maxTLSInterval { tlsAttempts.first = now }
        tlsAttempts.last = now
    }

    /// Whether this member serves alone while something keeps dialing it with TLS, which it lacks.
    /// Its settings may predate its cluster's migration, but without a hello there is no proof.
    var isDialedWithTLS: Bool {
        tlsAttempts.last >= tlsAttempts.first + Self.minTLSDuration
            && .now() < tlsAttempts.last + Self.noticeLifetime && replica.status.members.count == 1
    }

    private func decide(caller: UInt64?, reply: JoinInquiry.Reply) {
        let status: MemberStatus = replica.status
        // While the founder of a grown cluster replays its log, it looks like a lone member.
        guard status.members.count > 1 || replica.hasAppliedMembership else { return }
        let decision = DuplicateBootstrapDecision(
            identity: replica.identity, members: status.members,
            mayHaveClientData: replica.mayHaveClientData, restore: restore, isUnused: isUnused,
            mayHaveWritesSinceRestore: restore != nil && replica.mayHaveWritesSinceRestore,
            supersededClusterID: supersededClusterID)
        switch decision.verdict(caller: caller, reply: reply) {
        case .unrelated: break
        case .report(let text):
            if notice == nil { logger.error("\(text)") }
            latest = (text, .now() + Self.noticeLifetime + dialer.timeouts.handshake)
        case .stop(let error): stop(error)
        }
    }
}
