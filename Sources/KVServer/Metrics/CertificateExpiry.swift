import MartletCertificates
import MartletSecureTransport

/// The certificate that expires first among those that a member loaded for one use.
struct CertificateExpiry {
    /// `client`, `peer`, `peer-client`, `client-ca` or `peer-ca`.
    let use: String
    let certificate: CertificateFacts

    var notAfter: UInt64 { UInt64(clamping: certificate.notAfter) }
    var title: String { "\(use) certificate \(certificate.title)" }
}

extension ConnectionSecurity {
    /// The earliest expiry for each use. Changed files are reloaded first, so a renewal shows
    /// without waiting for the next connection.
    var expiries: [CertificateExpiry] {
        let client = clients?.material
        let peer = members?.material
        let dialing = dialer.material.flatMap { $0.chain == peer?.chain ? nil : $0 }
        let uses = [
            ("client", client?.firstExpiringInChain), ("client-ca", client?.firstExpiringCA),
            ("peer", peer?.firstExpiringInChain), ("peer-ca", peer?.firstExpiringCA),
            ("peer-client", dialing?.firstExpiringInChain),
        ]
        return uses.compactMap { use, certificate in
            certificate.map { CertificateExpiry(use: use, certificate: $0) }
        }
    }
}
