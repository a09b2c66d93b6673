import MartletCertificates
import MartletIPAddresses
import MartletSecureTransport

/// Verifies a member's own certificates as a peer with the same settings would.
struct PeerCertificateCheck {
    /// Why such a peer would reject a connection from this member.
    private let outbound: CertificateRejection?
    /// Why it would give up its own connection to this member.
    private let inbound: [CertificateRejection]

    /// Returns nil if no peer verifies this member's certificates.
    ///
    /// - Parameter urls: The peer URLs at which the others dial this member.
    init?(listening: TLSMaterial?, dialing: TLSMaterial?, urls: [String]) {
        // With `--peer-auto-tls`, a member dials without a certificate and verifies nothing.
        guard let listening, let dialing, dialing.certificate != nil else { return nil }
        outbound = listening.rejection(ofChainOf: dialing)
        inbound = [
            dialing.rejection(ofChainOf: listening),
            listening.certificate.flatMap { Self.nameMismatch(of: $0, urls) },
        ].compactMap(\.self)
    }

    /// - Parameter isAccepted: Whether a peer has accepted a connection from this member. That can
    ///   show that its settings differ, as when each allowlist names only the other members.
    func problem(isAccepted: Bool = false) -> String? {
        let isRefuted: Bool = isAccepted && outbound != nil
        let all: [CertificateRejection] = [outbound].compactMap(\.self) + inbound
        let rejection: CertificateRejection? = all.first {
            !isRefuted || !Self.dependsOnSettings($0)
        }
        return rejection.map {
            "peers with the same TLS settings will reject its next connection: \($0)"
        }
    }

    private static func dependsOnSettings(_ rejection: CertificateRejection) -> Bool {
        switch rejection {
        case .unknownIssuer, .nameNotAllowed, .invalid: true
        case .expired, .notYetValid, .revoked, .nameMismatch, .wrongPurpose, .malformed: false
        }
    }

    private static func nameMismatch(of leaf: CertificateFacts, _ urls: [String])
        -> CertificateRejection?
    {
        for url in urls {
            guard let endpoint = try? Endpoint(url, flag: "--initial-cluster"), endpoint.isSecure,
                !leaf.identifiesServer(endpoint.host, at: nil),
                // Peers also accept the address to which they resolve a host name.
                IPAddress(endpoint.host) != nil || leaf.names.addresses.isEmpty
            else { continue }
            return .nameMismatch(leaf, host: endpoint.host)
        }
        return nil
    }
}
