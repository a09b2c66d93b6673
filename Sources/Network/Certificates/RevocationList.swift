import MartletByteCoding
import SwiftASN1

/// Certificate revocation lists (RFC 5280, section 5).
///
/// As in etcd, their signatures and dates are not checked: the operator supplies the file.
package struct RevocationList: Equatable, Sendable {
    /// Revocation times in seconds since 1970, by issuer and serial number.
    private var revocations: [DistinguishedName: [[UInt8]: Int64]] = [:]

    package init() {}

    /// Decodes one DER list, or a PEM file with one or more lists.
    package init(_ bytes: [UInt8]) throws(MalformedBytes) {
        let file = PEMFile(bytes)
        guard !file.damaged.contains("X509 CRL") else {
            throw MalformedBytes("a PEM block is malformed")
        }
        let lists = file.blocks.filter { $0.label == "X509 CRL" }
        do {
            for list in lists.isEmpty ? [bytes] : lists.map(\.bytes) { try add(list) }
        } catch {
            throw MalformedBytes(decoding: error)
        }
    }

    /// Parses DER, ignoring a trailing newline that an editor or a secret store appended.
    private static func parse(_ bytes: [UInt8]) throws -> ASN1Node {
        for end: [UInt8] in [[0x0d, 0x0a], [0x0a]] where bytes.suffix(end.count) == end[...] {
            if let node = try? DER.parse(bytes.dropLast(end.count) as ArraySlice) { return node }
        }
        return try DER.parse(bytes)
    }

    private mutating func add(_ bytes: [UInt8]) throws {
        let signed = try Self.parse(bytes).fields(atLeast: 1)[0]
        // After the optional version: algorithm, issuer, date, and optional fields.
        let fields = Array(try signed.fields().drop { $0.identifier == .integer })
        guard fields.count >= 3 else { throw MalformedBytes("a field is missing") }
        let issuer = try DistinguishedName(fields[1])
        _ = try CalendarTime(fields[2])
        var times = revocations[issuer] ?? [:]
        for entry in try fields[3...].first(where: { $0.identifier == .sequence })?.fields() ?? [] {
            let parts = try entry.fields(atLeast: 2)
            times[try parts[0].serialNumber()] = try CalendarTime(parts[1]).seconds
        }
        revocations[issuer] = times
    }

    package var count: Int { revocations.values.reduce(0) { $0 + $1.count } }

    /// Returns when a leaf certificate was revoked. As in etcd, only the serial number is compared.
    package func revocation(of certificate: CertificateFacts) -> Int64? {
        revocations.values.compactMap { $0[certificate.serial] }.min()
    }

    /// Returns when a CA's certificate was revoked by its issuer. The issuer must match, because
    /// CAs that number certificates sequentially share serial numbers, and revoking one client must
    /// not lock out all the others.
    package func revocation(ofCA certificate: CertificateFacts) -> Int64? {
        revocations[certificate.issuer]?[certificate.serial]
    }
}
