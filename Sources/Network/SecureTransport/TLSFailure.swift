import MartletCertificates
import NIOCore
import NIOSSL

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// A readable description of why a TLS handshake failed.
package struct TLSFailure: Error, Equatable, Sendable, CustomStringConvertible {
    package var description: String
    /// Whether one side has rejected the other's certificate, so that a retry would fail too.
    package let isRejection: Bool

    package init(_ description: String, isRejection: Bool = false) {
        self.description = description
        self.isRejection = isRejection
    }

    /// BoringSSL's error names and their explanations. The first match wins.
    private static let meanings: [(name: String, text: String)] = [
        (
            "PEER_DID_NOT_RETURN_A_CERTIFICATE",
            "the other side presented no certificate, but one is required"
        ),
        ("ALERT_CERTIFICATE_REQUIRED", "the other side requires a certificate"),
        ("ALERT_CERTIFICATE_EXPIRED", "the other side rejected this side's certificate as expired"),
        ("ALERT_CERTIFICATE_REVOKED", "the other side rejected this side's certificate as revoked"),
        (
            "ALERT_UNKNOWN_CA",
            "the other side does not trust the CA that issued this side's certificate"
        ),
        ("ALERT_BAD_CERTIFICATE", "the other side rejected this side's certificate"),
        ("ALERT_CERTIFICATE_UNKNOWN", "the other side rejected this side's certificate"),
        ("ALERT_UNSUPPORTED_CERTIFICATE", "the other side rejected this side's certificate"),
        ("ALERT_ACCESS_DENIED", "the other side rejected this side's certificate"),
        (
            "ALERT_HANDSHAKE_FAILURE",
            "the other side found no common cipher suite, or no certificate"
        ),
        ("ALERT_PROTOCOL_VERSION", "the two sides have no TLS version in common"),
        ("UNSUPPORTED_PROTOCOL", "the two sides have no TLS version in common"),
        (
            "KEY_USAGE_BIT_INCORRECT",
            "the key usage of a certificate lacks digitalSignature; reissue it with that usage"
        ),
        ("NO_SHARED_CIPHER", "the two sides have no cipher suite in common"),
        ("WRONG_VERSION_NUMBER", "the other side does not use TLS"),
        ("HTTP_REQUEST", "the other side does not use TLS"),
        ("EOF during", "the other side closed the connection during the TLS handshake"),
    ]

    /// Returns a readable phrase for a NIOSSL error.
    static func text(of error: any Error) -> String {
        if let failure = error as? TLSFailure { return failure.description }
        if let error = error as? IOError { return String(cString: strerror(error.errnoCode)) }
        if case NIOSSLError.uncleanShutdown = error {
            return "the other side closed the connection"
        }
        let text = "\(error)"
        if let known = meanings.first(where: { text.contains($0.name) }) { return known.text }
        // Extract the reason from `error:10000065:SSL
        // routines:OPENSSL_internal:ATTEMPT_TO_REUSE_SESSION at …`.
        guard let mark = text.firstRange(of: "OPENSSL_internal:") else { return text }
        return text[mark.upperBound...].prefix { $0 == "_" || $0.isLetter || $0.isNumber }
            .replacing("_", with: " ").lowercased()
    }

    /// Returns whether the peer rejected this side's certificate with an alert that gives no
    /// reason.
    static func isUnexplainedRejection(_ error: any Error) -> Bool {
        let text = "\(error)"
        return text.contains("ALERT_CERTIFICATE_UNKNOWN") || text.contains("ALERT_BAD_CERTIFICATE")
    }
}
