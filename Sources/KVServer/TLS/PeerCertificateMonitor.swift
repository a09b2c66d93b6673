import KVCore
import MartletCertificates
import MartletRaftCore
import MartletReplica
import MartletSecureTransport
import MartletSocketTransport
import NIOCore

/// Finds out whether peers will accept this member's certificates. Open connections hide a bad
/// renewal until the next restart.
///
/// Only the peers know their settings, so it keeps asking each with a new connection. Until one has
/// answered, this member's own settings stand in for theirs. Used on its loop only.
final class PeerCertificateMonitor {
    private enum Answer: Equatable {
        case accepted
        case rejected(reason: String)
    }

    private struct Peer {
        /// It stays while the peer is down.
        var answer: Answer?
        var nextInquiry: NIODeadline = .distantPast
    }

    /// Also the time for which a check is reused: any client may request the status, so signatures
    /// are not verified each time.
    private static let retryInterval: TimeAmount = .seconds(1)
    private static let confirmationInterval: TimeAmount = .seconds(10)

    private let security: ConnectionSecurity
    private let status: () -> MemberStatus
    /// The certificates and CAs to which `peers` and `latest` apply.
    private var certificates: [CertificateFacts] = []
    private var peers: [MemberID: Peer] = [:]
    private var latest: (check: PeerCertificateCheck?, until: NIODeadline)?
    private var timer: RepeatedTask?

    init(_ security: ConnectionSecurity, status: @escaping () -> MemberStatus) {
        self.security = security
        self.status = status
    }

    func start() {
        guard security.dialer.material?.certificate != nil else { return }
        let loop: SocketLoop = security.dialer.loop
        let guarded = NIOLoopBound(self, eventLoop: loop)
        timer = loop.scheduleRepeatedTask(initialDelay: .zero, delay: Self.retryInterval) { _ in
            guarded.value.inquireWhereDue()
        }
    }

    func close() { timer?.cancel() }

    var problem: String? {
        guard security.members != nil else { return nil }
        let others: [ClusterMember] = others
        guard !others.isEmpty else { return nil }
        forgetOutdatedAnswers()
        let isAccepted: Bool = peers.values.contains { $0.answer == .accepted }
        // It has the reason, which a peer's rejection lacks.
        if let predicted = ownCheck()?.problem(isAccepted: isAccepted) { return predicted }
        for member in others {
            guard case .rejected(let reason) = peers[member.id]?.answer else { continue }
            let name: String = member.name.isEmpty ? String(member.id, radix: 16) : member.name
            return "its next connection to \(name) will fail: \(reason)"
        }
        return nil
    }

    private var others: [ClusterMember] {
        let status: MemberStatus = status()
        return status.members.filter { $0.id != status.id }
    }

    private var ownURLs: [String] {
        let status: MemberStatus = status()
        return status.members.first { $0.id == status.id }?.peerURLs ?? []
    }

    private func forgetOutdatedAnswers() {
        guard let listening = security.members?.material, let dialing = security.dialer.material
        else { return }
        let current: [CertificateFacts] = listening.chain + dialing.chain + listening.caCertificates
        guard current != certificates else { return }
        certificates = current
        peers = [:]
        latest = nil
    }

    private func ownCheck() -> PeerCertificateCheck? {
        if let latest, .now() < latest.until { return latest.check }
        let check = PeerCertificateCheck(
            listening: security.members?.material, dialing: security.dialer.material, urls: ownURLs)
        latest = (check, .now() + Self.retryInterval)
        return check
    }

    private func inquireWhereDue() {
        forgetOutdatedAnswers()
        var endpoints: [MemberID: Endpoint] = [:]
        for member in others {
            endpoints[member.id] = Endpoint.all(member.peerURLs).first(where: \.isSecure)
        }
        peers = peers.filter { endpoints[$0.key] != nil }
        for (id, endpoint) in endpoints where peers[id, default: Peer()].nextInquiry <= .now() {
            inquire(id, at: endpoint)
        }
    }

    /// With TLS 1.3, only a response shows that the peer has accepted the certificate.
    private func inquire(_ id: MemberID, at endpoint: Endpoint) {
        peers[id, default: Peer()].nextInquiry = .distantFuture
        let guarded = NIOLoopBound(self, eventLoop: security.dialer.loop)
        security.dialer.exchange(PeerJoin(peerURLs: ownURLs).encoded(), with: endpoint)
            .whenSuccess { [certificates] outcome in
                if guarded.value.certificates == certificates {
                    guarded.value.record(outcome, of: id)
                }
            }
    }

    private func record(_ outcome: PeerDialer.Exchange, of id: MemberID) {
        peers[id]?.nextInquiry = .now()
        switch outcome {
        case .response:
            peers[id] = Peer(answer: .accepted, nextInquiry: .now() + Self.confirmationInterval)
        case .certificateRejected(let reason): peers[id]?.answer = .rejected(reason: reason)
        case .closed, .unreachable: break
        }
    }
}
