import KVClient
import MartletSecureTransport

/// A certificate that this client presents or trusts.
struct OwnCertificate: Equatable, Sendable {
    let title: String
    /// In seconds since 1970.
    let notAfter: UInt64

    /// The first to expire of the client's chain, and of its CA file.
    static func all(of tls: KVClientTLS) -> [OwnCertificate] {
        // The connections have already reported a file that cannot be loaded.
        guard let material = try? TLSSource(tls.options(), isServer: false).current else {
            return []
        }
        let uses = [("client", material.firstExpiringInChain), ("CA", material.firstExpiringCA)]
        return uses.compactMap { use, facts in
            facts.map {
                OwnCertificate(
                    title: "\(use) certificate \($0.title)", notAfter: UInt64(clamping: $0.notAfter)
                )
            }
        }
    }
}
