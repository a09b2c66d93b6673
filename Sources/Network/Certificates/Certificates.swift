// Certificates: parsing of X.509 certificates, PEM files and revocation lists.
//
// The TLS library verifies signatures. This module reads the other fields, to decide which peers to
// admit and to explain a rejection. It also generates the certificates for `--auto-tls` and
// `kvctl tls`.
//
// Guarantees: the module uses only values, with no files and no clock. Parsing any input returns a
// value or throws `MalformedBytes`. Only `CertificateAuthority` retains a private key.

import MartletByteCoding
import MartletIPAddresses
import SwiftASN1
import X509

/// The fields of a certificate that Martlet uses (RFC 5280).
package struct CertificateFacts: Equatable, Sendable {
    /// The serial number, without leading zeros.
    package var serial: [UInt8]
    package var subject: DistinguishedName
    package var issuer: DistinguishedName
    /// The validity period, in seconds since 1970.
    package var notBefore: Int64
    package var notAfter: Int64
    package var names = CertificateNames()
    /// The DER encoding of the SubjectPublicKeyInfo.
    package let publicKey: [UInt8]
    /// Nil if the certificate does not restrict its extended key usage.
    private var usages: [ExtendedKeyUsage.Usage]?

    /// The side of a TLS connection that presents a certificate, named as its extended key usage.
    package enum Purpose: String, Sendable {
        case serverAuth, clientAuth
    }

    /// Decodes a DER certificate.
    ///
    /// It decodes field by field, because `X509.Certificate` rejects RSA-PSS signatures and RSA
    /// keys below 2048 bits, which etcd accepts.
    package init(_ bytes: [UInt8]) throws(MalformedBytes) {
        do {
            self = try Self(signed: DER.parse(bytes).fields(atLeast: 3)[0])
        } catch {
            throw MalformedBytes(decoding: error)
        }
    }

    /// Decodes a TBSCertificate (section 4.1).
    private init(signed: ASN1Node) throws {
        let fields = Array(try signed.fields().drop { $0.hasContextTag(0) })
        guard fields.count >= 6 else { throw MalformedBytes("a field is missing") }
        serial = try fields[0].serialNumber()
        issuer = try DistinguishedName(fields[2])
        let validity = try fields[3].fields(atLeast: 2)
        notBefore = try CalendarTime(validity[0]).seconds
        notAfter = try CalendarTime(validity[1]).seconds
        subject = try DistinguishedName(fields[4])
        publicKey = Array(fields[5].encodedBytes)
        guard let extensions = fields[6...].first(where: { $0.hasContextTag(3) }) else { return }
        for item in try extensions.fields(atLeast: 1)[0].fields() {
            let parts = try item.fields(atLeast: 2)
            let value = parts[parts.count - 1].primitiveBytes
            // Private identifiers may have components too large for the library.
            let identifier = try? ASN1ObjectIdentifier(derEncoded: parts[0])
            if identifier == ASN1ObjectIdentifier.X509ExtensionID.subjectAlternativeName {
                names = try CertificateNames(DER.parse(value))
            } else if identifier == ASN1ObjectIdentifier.X509ExtensionID.extendedKeyUsage {
                usages = try DER.parse(value).fields().compactMap {
                    try? ExtendedKeyUsage.Usage(oid: ASN1ObjectIdentifier(derEncoded: $0))
                }
            }
        }
    }

    /// Returns whether the extended key usage permits `purpose`.
    package func allows(_ purpose: Purpose) -> Bool {
        guard let usages else { return true }
        return usages.contains(.any)
            || usages.contains(purpose == .serverAuth ? .serverAuth : .clientAuth)
    }

    /// Returns whether the certificate identifies the server that was dialled as `host` and reached
    /// at `address`.
    ///
    /// This is more lenient than etcd: the address suffices, a wildcard may cover part of a label,
    /// and the common name is used if there are no alternative names.
    package func identifiesServer(_ host: String, at address: String?) -> Bool {
        if names.contains(host) || address.map(names.contains) == true { return true }
        guard IPAddress(host) == nil else { return false }
        let patterns = names.isPresent ? names.hosts : [subject.commonName].compactMap(\.self)
        return patterns.contains { CertificateNames.matches($0, host, partialWildcards: true) }
    }

    /// Whether the subject and the issuer are the same.
    package var isSelfSigned: Bool { subject == issuer }

    /// The serial number as `openssl x509 -serial` prints it.
    package var serialText: String { Self.hexadecimal(serial) }

    package static func hexadecimal(_ bytes: [UInt8]) -> String {
        bytes.isEmpty
            ? "0"
            : bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16, uppercase: true) }.joined()
    }

    /// The subject and serial number, which identify the certificate in messages.
    package var title: String {
        let owner = subject.text.isEmpty ? names.text : subject.text
        return "\"\(owner)\" (serial \(serialText))"
    }
}

/// The name of a certificate's subject or issuer.
package struct DistinguishedName: Hashable, Sendable {
    package private(set) var commonName: String?
    /// The name as text, such as `CN=node1,O=Example`.
    package private(set) var text = ""
    /// The DER encoding.
    package let encoded: [UInt8]
    /// Alternating attribute types and values, normalized for case, spacing and string type.
    private var normalized: [[UInt8]] = []

    private static let labels: [ASN1ObjectIdentifier: String] = [
        .RDNAttributeType.commonName: "CN", .RDNAttributeType.countryName: "C",
        .RDNAttributeType.localityName: "L", .RDNAttributeType.stateOrProvinceName: "ST",
        .RDNAttributeType.organizationName: "O", .RDNAttributeType.organizationalUnitName: "OU",
    ]

    init(_ node: ASN1Node) throws {
        encoded = Array(node.encodedBytes)
        var parts: [String] = []
        for attribute in try node.fields().flatMap({ try $0.fields() }) {
            let fields = try attribute.fields(atLeast: 2)
            let value = Self.string(fields[1])
            let words = value.lowercased().split(separator: " ").joined(separator: " ")
            normalized += [Array(fields[0].encodedBytes), Array(words.utf8)]
            guard let type = try? ASN1ObjectIdentifier(derEncoded: fields[0]),
                let label = Self.labels[type]
            else { continue }
            parts.append("\(label)=\(value)")
            if label == "CN" { commonName = value }
        }
        text = parts.joined(separator: ",").onOneLine
    }

    private static func string(_ node: ASN1Node) -> String {
        let bytes = Array(node.primitiveBytes)
        guard node.identifier == .bmpString else { return String(decoding: bytes, as: UTF8.self) }
        let units = stride(from: 1, to: bytes.count, by: 2).map { index -> UInt16 in
            UInt16(bytes[index - 1]) << 8 | UInt16(bytes[index])
        }
        return String(decoding: units, as: UTF16.self)
    }

    package static func == (left: Self, right: Self) -> Bool { left.normalized == right.normalized }

    package func hash(into hasher: inout Hasher) { hasher.combine(normalized) }
}

extension String {
    /// `onOneLine` truncates after this many Unicode scalars.
    private static let maxLineCount = 200

    /// The string sanitized for messages, so that an untrusted certificate cannot inject log lines.
    var onOneLine: String {
        let plain = unicodeScalars.prefix(Self.maxLineCount + 1).map { scalar in
            scalar.isBreaking ? "?" : String(scalar)
        }
        return plain.prefix(Self.maxLineCount).joined()
            + (plain.count > Self.maxLineCount ? "…" : "")
    }
}

extension Unicode.Scalar {
    /// Whether the scalar can move the cursor or change the direction of the following text.
    package var isBreaking: Bool {
        switch properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator: true
        default: false
        }
    }
}
