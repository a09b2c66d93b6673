import MartletCertificates

/// Decides whether a presented certificate chain is trusted.
///
/// As in Go, every certificate in the CA file is a trust anchor and one valid path suffices.
/// BoringSSL tries a single path, which fails during a CA renewal, so candidates are built here.
struct ChainVerifier: Sendable {
    var anchors: [ParsedCertificate]
    let revocations: RevocationList
    /// The extended key usage that the peer's certificate must allow.
    let purpose: CertificateFacts.Purpose
    /// The names of the CA file and the revocation list, for error messages.
    let anchorSource: String
    let revocationSource: String

    /// The maximum number of complete or partial paths that one handshake examines.
    private static let maxCandidates = 100

    /// Returns a valid path from the leaf, which is the first of `presented`, to a trust anchor.
    func verify(
        _ presented: [ParsedCertificate], now: Int64
    ) throws(CertificateRejection) -> [ParsedCertificate] {
        guard let leaf = presented.first else { throw .malformed }
        if let rejection = CertificateRejection.dates(of: leaf.facts, now: now) { throw rejection }
        if let time = revocations.revocation(of: leaf.facts) {
            throw .revoked(leaf.facts, at: time, file: revocationSource)
        }
        for issuer in presented.dropFirst() { try checkRevocation(ofCA: issuer) }
        if anchors.contains(where: { $0.der == leaf.der }) {
            if !leaf.facts.isSelfSigned { try checkPurpose(of: leaf) }
            _ = try checkLineage(of: leaf)
            return [leaf]
        }
        return try search(from: leaf, through: presented.dropFirst(), now: now)
    }

    /// Searches breadth first for a valid path through the intermediates to a trust anchor.
    private func search(
        from leaf: ParsedCertificate, through intermediates: ArraySlice<ParsedCertificate>,
        now: Int64
    ) throws(CertificateRejection) -> [ParsedCertificate] {
        var pending = [[leaf]][...]
        var budget = Self.maxCandidates
        var failure: CertificateRejection?
        var top = leaf
        while let path = pending.popFirst() {
            top = path[path.count - 1]
            for anchor in anchors where budget > 0 && anchor.mayHaveIssued(top) {
                budget -= 1
                do {
                    try validate(path, anchor: anchor, now: now)
                    return path + [anchor]
                } catch {
                    failure = failure ?? error
                }
            }
            for issuer in intermediates where budget > 0 && issuer.mayHaveIssued(top) {
                guard !path.contains(where: { $0.der == issuer.der }) else { continue }
                budget -= 1
                pending.append(path + [issuer])
            }
        }
        if let failure { throw failure }
        let hasNamesake = (anchors + intermediates).contains {
            $0.der != top.der && $0.facts.subject == top.facts.issuer
        }
        guard hasNamesake else { throw .unknownIssuer(top.facts, file: anchorSource) }
        throw .invalid(
            top.facts,
            reason: "the CA \"\(top.facts.issuer.text)\" has a different key or lacks keyCertSign")
    }

    private func validate(
        _ path: [ParsedCertificate], anchor: ParsedCertificate, now: Int64
    ) throws(CertificateRejection) {
        for certificate in path + [anchor] {
            if let rejection = CertificateRejection.dates(of: certificate.facts, now: now) {
                throw rejection
            }
        }
        try ParsedCertificate.validate(path + [anchor], for: purpose, now: now)
        for certificate in path { try checkPurpose(of: certificate) }
        // BoringSSL does not apply an anchor's basic constraints. Trusting a leaf certificate, even
        // a self-signed one, must not let its holder issue others (RFC 5280, section 4.2.1.9).
        guard anchor.mayBeCA else {
            throw .invalid(anchor.facts, reason: "it issued a certificate but is not a CA")
        }
        guard path.count - 1 <= anchor.pathLimit else {
            throw .invalid(anchor.facts, reason: "path length constraint exceeded")
        }
        // Ignore the usage of a root, and of CAs listed along with their root.
        if try !checkLineage(of: anchor) { try checkPurpose(of: anchor) }
    }

    /// Checks that neither an anchor nor its issuers in the CA file are revoked. Returns whether
    /// they end in a root. A root is revoked by removing it from the file.
    private func checkLineage(of anchor: ParsedCertificate) throws(CertificateRejection) -> Bool {
        var current = anchor
        // Cross-signed CAs can form a cycle.
        for _ in anchors {
            if current.facts.isSelfSigned { return true }
            try checkRevocation(ofCA: current)
            let issuers = anchors.filter { $0.mayHaveIssued(current) }
            let unrevoked = issuers.first { revocations.revocation(ofCA: $0.facts) == nil }
            guard let issuer = unrevoked ?? issuers.first else { break }
            current = issuer
        }
        return false
    }

    private func checkRevocation(ofCA certificate: ParsedCertificate) throws(CertificateRejection) {
        guard let time = revocations.revocation(ofCA: certificate.facts) else { return }
        throw .revoked(certificate.facts, at: time, file: revocationSource)
    }

    private func checkPurpose(of certificate: ParsedCertificate) throws(CertificateRejection) {
        guard certificate.facts.allows(purpose) else {
            throw .wrongPurpose(certificate.facts, needed: purpose)
        }
    }
}
