import Certificates
import KVCore
import NIOCore
import Replica
import SecureTransport
import SocketTransport

/// Finds out whether peers will accept this member's certificates. Open connections hide a bad
/// renewal until the next restart.
///
/// Only the peers know their settings. So if this member's own would reject it, it asks them with
/// a new connection. Used on its loop only.
final class PeerCertificateMonitor {
    /// The time between two inquiries, and for which a check is reused: any client may request the
    /// status, so signatures are not verified each time.
    private static let interval: TimeAmount = .seconds(1)

    private let security: ConnectionSecurity
    private let status: () -> MemberStatus
    private var latest:
        (inputs: [CertificateFacts], until: NIODeadline, check: PeerCertificateCheck?)?
    /// The inputs with which the peers have accepted a connection.
    private var accepted: [CertificateFacts]?
    private var isInquiring: Bool = false
    private var timer: RepeatedTask?

    init(_ security: ConnectionSecurity, status: @escaping () -> MemberStatus) {
        self.security = security
        self.status = status
    }

    func start() {
        guard security.members != nil else { return }
        let loop: SocketLoop = security.dialer.loop
        let guarded = NIOLoopBound(self, eventLoop: loop)
        timer = loop.scheduleRepeatedTask(initialDelay: .zero, delay: Self.interval) { _ in
            guarded.value.inquireIfInDoubt()
        }
    }

    func close() { timer?.cancel() }

    var problem: String? {
        guard security.members != nil, !peers.isEmpty else { return nil }
        let inputs: [CertificateFacts] = inputs
        return check(inputs)?.problem(isRefuted: accepted == inputs)
    }

    private var peers: [ClusterMember] {
        let status: MemberStatus = status()
        return status.members.filter { $0.id != status.id }
    }

    private var inputs: [CertificateFacts] {
        guard let listening = security.members?.material, let dialing = security.dialer.material
        else { return [] }
        return listening.chain + dialing.chain + listening.caCertificates
    }

    private func check(_ inputs: [CertificateFacts]) -> PeerCertificateCheck? {
        if let latest, latest.inputs == inputs, .now() < latest.until { return latest.check }
        let status: MemberStatus = status()
        let check = PeerCertificateCheck(
            listening: security.members?.material, dialing: security.dialer.material,
            urls: status.members.first { $0.id == status.id }?.peerURLs ?? [])
        latest = (inputs, .now() + Self.interval, check)
        return check
    }

    private func inquireIfInDoubt() {
        let inputs: [CertificateFacts] = inputs
        let check: PeerCertificateCheck? = latest?.inputs == inputs ? latest?.check : check(inputs)
        guard check?.isRefutable == true, accepted != inputs, !isInquiring else { return }
        isInquiring = true
        let dialer: PeerDialer = security.dialer
        let replies: [EventLoopFuture<JoinInquiry.Reply>] = peers.compactMap { peer in
            Endpoint.all(peer.peerURLs).first(where: \.isSecure).map {
                JoinInquiry.send($0, for: peer.peerURLs, by: dialer)
            }
        }
        let guarded = NIOLoopBound(self, eventLoop: dialer.loop)
        EventLoopFuture.whenAllSucceed(replies, on: dialer.loop).whenComplete { result in
            guarded.value.isInquiring = false
            let heard: [JoinInquiry.Reply] = ((try? result.get()) ?? []).filter {
                $0 != .unreachable
            }
            if !heard.isEmpty, !heard.contains(.closed) { guarded.value.accepted = inputs }
        }
    }
}
