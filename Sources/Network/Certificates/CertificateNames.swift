import MartletIPAddresses
import SwiftASN1
import X509

/// The host names and IP addresses among a certificate's subject alternative names.
package struct CertificateNames: Equatable, Sendable {
    package var hosts: [String] = []
    package var addresses: [IPAddress] = []
    /// Whether there is any alternative name, including types that are not listed here.
    private(set) var isPresent = false

    package init() {}

    /// Decodes the value of the subjectAltName extension.
    init(_ node: ASN1Node) throws {
        for field in try node.fields() {
            isPresent = true
            // Only host names and IP addresses matter here.
            guard field.hasContextTag(2) || field.hasContextTag(7) else { continue }
            switch try? GeneralName(derEncoded: field) {
            case .dnsName(let host): hosts.append(host)
            case .ipAddress(let address):
                IPAddress(bytes: Array(address.bytes)).map { addresses.append($0) }
            // A host name that is not ASCII still restricts where a peer may connect from.
            case nil where field.hasContextTag(2):
                hosts.append(String(decoding: field.primitiveBytes, as: UTF8.self))
            default: continue
            }
        }
    }

    package var isEmpty: Bool { hosts.isEmpty && addresses.isEmpty }

    /// The names as a comma-separated list for messages.
    package var text: String {
        (hosts + addresses.map(\.text)).joined(separator: ", ").onOneLine
    }

    /// Returns whether the names cover this host name or IP address.
    package func contains(_ host: String) -> Bool {
        if let address = IPAddress(host) { return addresses.contains(address) }
        return hosts.contains { Self.matches($0, host) }
    }

    /// Matches a host name against a pattern, ignoring case. `*` matches the whole first label (RFC
    /// 6125).
    package static func matches(_ pattern: String, _ host: String, partialWildcards: Bool = false)
        -> Bool
    {
        func parts(_ name: String) -> [Substring] {
            let name = name.lowercased()
            return (name.last == "." ? name.dropLast() : name[...])
                .split(separator: ".", omittingEmptySubsequences: false)
        }
        let pattern = parts(pattern)
        let host = parts(host)
        guard pattern.count == host.count, !host.contains("") else { return false }
        guard pattern.dropFirst() == host.dropFirst() else { return false }
        let isWildcard: Bool = pattern[0] == "*" && pattern.count > 1
        if isWildcard || pattern[0] == host[0] { return true }
        let ends = pattern[0].split(separator: "*", omittingEmptySubsequences: false)
        return partialWildcards && ends.count == 2 && host[0].count >= pattern[0].count
            && !host[0].hasPrefix("xn--") && host[0].hasPrefix(ends[0])
            && host[0].hasSuffix(ends[1])
    }
}

extension GeneralName {
    /// The subject alternative name for a host name or an IP address.
    init(host: String) {
        guard let address = IPAddress(host) else {
            self = .dnsName(host)
            return
        }
        self = .ipAddress(ASN1OctetString(contentBytes: address.bytes[...]))
    }
}
