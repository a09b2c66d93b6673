import Certificates
import IPAddresses
import NIOCore
import RaftCore
import SecureTransport

/// Verifies a member's own certificates as a peer with the same settings would. Open connections
/// hide a bad renewal until the next restart.
struct PeerCertificateCheck {
    /// Any client may request the status, so its signatures are not verified each time.
    private static let cacheLifetime: TimeAmount = .seconds(1)

    private var cached: (inputs: [CertificateFacts], until: NIODeadline, problem: String?)?

    /// The connections that were made although the cached problem was present.
    private var counterexamples: Set<Handshake> = []

    struct Handshake: Hashable {
        var peer: MemberID
        var isInbound: Bool
    }

    /// Records a TLS connection that has just been made. Call `problem` first.
    mutating func succeeded(_ handshake: Handshake) {
        if cached?.problem != nil { counterexamples.insert(handshake) }
    }

    /// Whether all peers have accepted these very certificates, in both directions. Their settings
    /// then differ from this member's, as when each allowlist names only the other members.
    func isRefuted(by peers: [MemberID]) -> Bool {
        peers.allSatisfy { peer in
            [true, false].allSatisfy {
                counterexamples.contains(Handshake(peer: peer, isInbound: $0))
            }
        }
    }

    /// - Parameter urls: The peer URLs at which the others dial this member.
    mutating func problem(listening: TLSMaterial?, dialing: TLSMaterial?, urls: [String]) -> String?
    {
        // With `--peer-auto-tls`, a member dials without a certificate and verifies nothing.
        guard let listening, let dialing, dialing.certificate != nil else { return nil }
        let inputs: [CertificateFacts] = listening.chain + dialing.chain + listening.caCertificates
        if let cached, cached.inputs == inputs, .now() < cached.until { return cached.problem }
        let rejection: CertificateRejection? =
            listening.rejection(ofChainOf: dialing) ?? dialing.rejection(ofChainOf: listening)
            ?? listening.certificate.flatMap { Self.nameMismatch(of: $0, urls) }
        let problem: String? = rejection.map {
            "peers with the same TLS settings will reject its next connection: \($0)"
        }
        if cached?.inputs != inputs || cached?.problem != problem { counterexamples = [] }
        cached = (inputs, .now() + Self.cacheLifetime, problem)
        return problem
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
