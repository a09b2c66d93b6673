import Crypto
import SwiftASN1
import X509

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Generates a self-signed certificate, with which `--auto-tls` provides encryption without files.
package struct SelfSignedCertificate: Sendable {
    package var commonName: String
    /// The host names and IP addresses that the certificate covers.
    package var hosts: [String]
    /// The serial number, which is 16 random bytes.
    package var serial: [UInt8]
    /// The validity period, in seconds since 1970.
    package var notBefore: Int64
    package var notAfter: Int64

    package init(
        commonName: String, hosts: [String], serial: [UInt8], notBefore: Int64, notAfter: Int64
    ) {
        self.commonName = commonName
        self.hosts = hosts
        self.serial = serial
        self.notBefore = notBefore
        self.notAfter = notAfter
    }

    /// Generates a P-256 key and signs the certificate with it. Returns both as DER.
    package func generate() throws -> (certificate: [UInt8], key: [UInt8]) {
        let key = P256.Signing.PrivateKey()
        return (try signed(with: Certificate.PrivateKey(key)), Array(key.derRepresentation))
    }

    /// Returns a deterministic DER certificate, signed with the Ed25519 key derived from a 32-byte
    /// seed.
    package func reproducible(seed: [UInt8]) throws -> [UInt8] {
        try signed(with: .init(Curve25519.Signing.PrivateKey(rawRepresentation: seed)))
    }

    private func signed(with key: Certificate.PrivateKey) throws -> [UInt8] {
        let name = try X509.DistinguishedName { CommonName(commonName) }
        let names = hosts.filter { $0.allSatisfy(\.isASCII) }.map(GeneralName.init(host:))
        let certificate = try Certificate(
            version: .v3, serialNumber: .init(bytes: serial), publicKey: key.publicKey,
            notValidBefore: Date(timeIntervalSince1970: Double(notBefore)),
            notValidAfter: Date(timeIntervalSince1970: Double(notAfter)),
            issuer: name, subject: name,
            extensions: Certificate.Extensions {
                KeyUsage(digitalSignature: true)
                try ExtendedKeyUsage([.serverAuth, .clientAuth])
                if !names.isEmpty { SubjectAlternativeNames(names) }
            }, issuerPrivateKey: key)
        var serializer = DER.Serializer()
        try serializer.serialize(certificate)
        return serializer.serializedBytes
    }
}
