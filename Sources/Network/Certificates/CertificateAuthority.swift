import Crypto
import MartletByteCoding
import SwiftASN1
import X509

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// A CA that issues the certificates of members and clients, for `kvctl tls`.
///
/// One CA can serve both. Only a member's certificate has `memberCommonName`, which peers require,
/// and only a client's certificate has a user's name.
package struct CertificateAuthority {
    package enum Holder {
        case member(name: String, hosts: [String])
        case client(user: String)
    }

    /// A certificate and its new key, as PEM.
    package struct Issued {
        package let certificate: [UInt8]
        package let key: [UInt8]
        /// In seconds since 1970, and never after the CA's.
        package let notAfter: Int64
    }

    package static let memberCommonName: String = "martlet-member"
    /// A machine whose clock is behind by up to this much accepts a new certificate at once.
    private static let clockSkewSeconds: Int64 = 3_600
    private static let serialByteCount: Int = 16

    private let key: Certificate.PrivateKey
    private var certificate: Certificate
    /// The other certificates of the CA file, which has two during a change of the CA.
    private var others: [PEMFile.Block] = []

    /// Creates a CA with a new P-256 key. Times are in seconds since 1970.
    package init(now: Int64, notAfter: Int64) throws {
        key = Certificate.PrivateKey(P256.Signing.PrivateKey())
        let identifier = SubjectKeyIdentifier(hash: key.publicKey)
        // Distinct names let a verifier that trusts two CAs choose the right one.
        let suffix: String = CertificateFacts.hexadecimal(Array(identifier.keyIdentifier.prefix(4)))
        let name = try X509.DistinguishedName { CommonName("Martlet CA \(suffix)") }
        let extensions = try Certificate.Extensions {
            Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
            Critical(KeyUsage(keyCertSign: true, cRLSign: true))
            identifier
        }
        certificate = try Self.sign(
            key.publicKey, subject: name, extensions, now: now, notAfter: notAfter, issuer: name,
            with: key)
    }

    /// Loads a CA from the contents of its two PEM files.
    package init(certificates: [UInt8], key keyFile: [UInt8]) throws(MalformedBytes) {
        let keys: [Certificate.PrivateKey] = PEMFile(keyFile).blocks.compactMap {
            try? Certificate.PrivateKey(
                pemDocument: PEMDocument(type: $0.label, derBytes: $0.bytes))
        }
        guard let key = keys.first else {
            throw MalformedBytes("the key file has no unencrypted private key")
        }
        var own: Certificate?
        var others: [PEMFile.Block] = []
        for block in PEMFile(certificates).blocks where block.label == "CERTIFICATE" {
            let parsed: Certificate? = try? Certificate(derEncoded: block.bytes)
            if own == nil, parsed?.publicKey == key.publicKey {
                own = parsed
            } else {
                others.append(block)
            }
        }
        guard let own else { throw MalformedBytes("no certificate matches the key") }
        guard case .isCertificateAuthority? = try? own.extensions.basicConstraints else {
            throw MalformedBytes("the certificate is not that of a CA")
        }
        self.key = key
        self.others = others
        certificate = own
    }

    package var notAfter: Int64 { Int64(certificate.notValidAfter.timeIntervalSince1970) }

    package var isSelfSigned: Bool { certificate.subject == certificate.issuer }

    /// The content of the CA file.
    package func certificatesPEM() throws -> [UInt8] {
        try Self.text(certificate.serializeAsPEM()) + others.flatMap(\.text)
    }

    package func keyPEM() throws -> [UInt8] { try Self.text(key.serializeAsPEM()) }

    /// Keeps the name and the key, so that the certificates that it has issued stay valid.
    package mutating func renew(now: Int64, notAfter: Int64) throws {
        precondition(isSelfSigned, "only its issuer can renew an intermediate CA")
        certificate = try Self.sign(
            key.publicKey, subject: certificate.subject, certificate.extensions, now: now,
            notAfter: notAfter, issuer: certificate.subject, with: key)
    }

    /// Issues a certificate for a new P-256 key. The caller validates the names.
    package func issue(to holder: Holder, now: Int64, notAfter wanted: Int64) throws -> Issued {
        let subject: X509.DistinguishedName
        var usages: [ExtendedKeyUsage.Usage] = [.clientAuth]
        var names: [GeneralName] = []
        switch holder {
        case .member(let name, let hosts):
            subject = try X509.DistinguishedName {
                OrganizationalUnitName(name)
                CommonName(Self.memberCommonName)
            }
            usages.insert(.serverAuth, at: 0)
            names = hosts.map(GeneralName.init(host:))
        case .client(let user):
            precondition(user != Self.memberCommonName, "a client must not pass for a member")
            subject = try X509.DistinguishedName { CommonName(user) }
        }
        let holderKey = Certificate.PrivateKey(P256.Signing.PrivateKey())
        let issuerID: SubjectKeyIdentifier? = try certificate.extensions.subjectKeyIdentifier
        let extensions = try Certificate.Extensions {
            Critical(BasicConstraints.notCertificateAuthority)
            Critical(KeyUsage(digitalSignature: true))
            try ExtendedKeyUsage(usages)
            SubjectKeyIdentifier(hash: holderKey.publicKey)
            if let issuerID { AuthorityKeyIdentifier(keyIdentifier: issuerID.keyIdentifier) }
            if !names.isEmpty { SubjectAlternativeNames(names) }
        }
        let end: Int64 = min(wanted, notAfter)
        let issued: Certificate = try Self.sign(
            holderKey.publicKey, subject: subject, extensions, now: now, notAfter: end,
            issuer: certificate.subject, with: key)
        return try Issued(
            certificate: Self.text(issued.serializeAsPEM()),
            key: Self.text(holderKey.serializeAsPEM()), notAfter: end)
    }

    private static func sign(
        _ publicKey: Certificate.PublicKey, subject: X509.DistinguishedName,
        _ extensions: Certificate.Extensions, now: Int64, notAfter: Int64,
        issuer: X509.DistinguishedName, with key: Certificate.PrivateKey
    ) throws -> Certificate {
        let serial: [UInt8] = (0..<serialByteCount).map { _ in UInt8.random(in: .min ... .max) }
        return try Certificate(
            version: .v3, serialNumber: .init(bytes: serial), publicKey: publicKey,
            notValidBefore: Date(timeIntervalSince1970: Double(now - clockSkewSeconds)),
            notValidAfter: Date(timeIntervalSince1970: Double(notAfter)), issuer: issuer,
            subject: subject, extensions: extensions, issuerPrivateKey: key)
    }

    private static func text(_ document: PEMDocument) -> [UInt8] {
        PEMFile.Block(label: document.discriminator, bytes: document.derBytes).text
    }
}
