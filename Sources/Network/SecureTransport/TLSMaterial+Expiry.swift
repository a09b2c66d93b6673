import MartletCertificates

extension TLSMaterial {
    /// The certificate in this side's chain that expires first. Nil for a self-signed `--auto-tls`
    /// certificate, which is renewed automatically.
    package var firstExpiringInChain: CertificateFacts? {
        guard case .files = options.identity else { return nil }
        return (chain.prefix(1) + Self.withoutSuperseded(chain.dropFirst()))
            .min { $0.notAfter < $1.notAfter }
    }

    /// The certificate in the CA file that expires next. Bundles often keep retired CAs, so an
    /// expired one is reported only if it issued a certificate in this side's chain or no other is
    /// left.
    package var firstExpiringCA: CertificateFacts? {
        let all = Self.withoutSuperseded(caCertificates).sorted { $0.notAfter < $1.notAfter }
        let now = Self.now
        return all.first { ca in ca.notAfter >= now || chain.contains { $0.issuer == ca.subject } }
            ?? all.last
    }

    /// Drops CA certificates that were renewed with the same name and key.
    private static func withoutSuperseded(
        _ certificates: some Collection<CertificateFacts>
    ) -> [CertificateFacts] {
        certificates.filter { old in
            !certificates.contains {
                $0.notAfter > old.notAfter && $0.publicKey == old.publicKey
                    && $0.subject == old.subject
            }
        }
    }
}
