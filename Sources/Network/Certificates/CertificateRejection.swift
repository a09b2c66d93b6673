/// The reason why a certificate is rejected, with the details for the error message.
package enum CertificateRejection: Error, Equatable, Sendable, CustomStringConvertible {
    case expired(CertificateFacts)
    case notYetValid(CertificateFacts)
    /// No CA in `file` has issued the certificate.
    case unknownIssuer(CertificateFacts, file: String)
    case revoked(CertificateFacts, at: Int64, file: String)
    /// The certificate's names do not cover `host`.
    case nameMismatch(CertificateFacts, host: String)
    /// The certificate has none of the `allowed` names that `setting` lists.
    case nameNotAllowed(CertificateFacts, setting: String, allowed: [String])
    /// The certificate's extended key usage excludes this side of the connection.
    case wrongPurpose(CertificateFacts, needed: CertificateFacts.Purpose)
    /// Path validation failed at this certificate.
    case invalid(CertificateFacts, reason: String)
    case malformed

    package var description: String {
        switch self {
        case .expired(let facts):
            "the certificate \(facts.title) expired on \(Self.date(facts.notAfter)); renew it"
        case .notYetValid(let facts):
            "the certificate \(facts.title) is not valid before \(Self.date(facts.notBefore)); "
                + "check the clocks of both machines"
        case .unknownIssuer(let facts, let file):
            facts.isSelfSigned
                ? "the certificate \(facts.title) is self-signed and is not in \(file)"
                : "the certificate \(facts.title) was issued by \"\(facts.issuer.text)\", whose "
                    + "certificate is not in \(file)"
        case .revoked(let facts, let time, let file):
            "the certificate \(facts.title) was revoked on \(Self.date(time)), according to \(file)"
        case .nameMismatch(let facts, let host):
            "the certificate \(facts.title) is for "
                + (facts.names.isEmpty ? "no host" : facts.names.text) + ", not for \(host)"
        case .nameNotAllowed(let facts, let setting, let allowed):
            "the certificate \(facts.title) has none of the names that \(setting) allows: "
                + allowed.joined(separator: ", ")
        case .wrongPurpose(let facts, let needed):
            "the extended key usage of the certificate \(facts.title) lacks \(needed.rawValue); "
                + "reissue it with that usage"
        case .invalid(let facts, let reason):
            "the certificate \(facts.title) failed validation (\(reason)); check its chain with "
                + "`openssl verify`"
        case .malformed: "the other side sent a malformed certificate; reissue it"
        }
    }

    private static func date(_ seconds: Int64) -> String { CalendarTime(seconds: seconds).text }

    /// Returns the rejection for a certificate that has expired or is not yet valid, or else nil.
    package static func dates(of facts: CertificateFacts, now: Int64) -> CertificateRejection? {
        if now > facts.notAfter { return .expired(facts) }
        return now < facts.notBefore ? .notYetValid(facts) : nil
    }
}
