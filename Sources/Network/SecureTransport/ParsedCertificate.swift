import CMartletPathValidation
import MartletCertificates
import NIOSSL

/// A certificate prepared for path validation.
///
/// `@unchecked Sendable`: BoringSSL's certificate is never modified.
final class ParsedCertificate: @unchecked Sendable {
    let der: [UInt8]
    let facts: CertificateFacts
    private let handle: OpaquePointer

    /// Returns nil if the certificate is malformed.
    init?(_ certificate: NIOSSLCertificate) {
        guard let der = try? certificate.toDERBytes(), let facts = try? CertificateFacts(der),
            let handle = martlet_certificate_parse(der, der.count)
        else { return nil }
        self.der = der
        self.facts = facts
        self.handle = handle
    }

    deinit { martlet_certificate_free(handle) }

    /// Returns whether the names and key identifiers match. It does not check the signature.
    func mayHaveIssued(_ other: ParsedCertificate) -> Bool {
        martlet_certificate_may_issue(handle, other.handle)
    }

    /// Whether the certificate may issue others as a trust anchor. As in Go, a version 1
    /// certificate always may.
    var mayBeCA: Bool { martlet_certificate_may_be_ca(handle) }

    /// The number of intermediate CAs allowed below this certificate.
    var pathLimit: Int {
        let limit = martlet_certificate_path_limit(handle)
        return limit < 0 ? .max : limit
    }

    /// Validates a path from a leaf to a trust anchor with BoringSSL.
    static func validate(
        _ path: [ParsedCertificate], for purpose: CertificateFacts.Purpose, now: Int64
    ) throws(CertificateRejection) {
        precondition(path.count >= 2, "a path needs a leaf and an anchor")
        let handles: [OpaquePointer?] = path.map { $0.handle }
        var failed = 0
        let reason = withExtendedLifetime(path) {
            martlet_validate_path(handles, handles.count, purpose == .clientAuth, now, &failed)
        }
        if let reason { throw .invalid(path[failed].facts, reason: String(cString: reason)) }
    }
}
