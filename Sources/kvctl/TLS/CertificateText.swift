import MartletCertificates
import MartletClientCommand
import MartletIPAddresses
import MartletSettings

/// Rejects names that a certificate cannot hold, or that no client would match.
enum CertificateText {
    /// RFC 5280, appendix A.1.
    private static let maxNameLength: Int = 64
    /// RFC 1035, section 2.3.4.
    private static let maxLabelLength: Int = 63
    private static let maxHostLength: Int = 253

    /// A member's or user's name, which also names a directory.
    static func checkName(_ name: String) throws(CommandFailure) {
        let fault: String? =
            if !(1...maxNameLength).contains(name.unicodeScalars.count) {
                "use 1 to \(maxNameLength) characters"
            } else if name.rawBytes != Array(name.utf8) {
                "use valid UTF-8"
            } else if name.unicodeScalars.contains(where: \.isBreaking) {
                "remove its control characters"
            } else if name.utf8.contains(UInt8(ascii: "/")) || name == "." || name == ".." {
                "it also names a directory, so it cannot contain a slash, or be . or .."
            } else {
                nil
            }
        if let fault { throw .usage("\"\(name)\" cannot be a name in a certificate; \(fault)") }
    }

    static func checkUser(_ name: String) throws(CommandFailure) {
        try checkName(name)
        guard name == CertificateAuthority.memberCommonName else { return }
        throw .usage(
            "\(name) is reserved, because its certificate could join as a member; choose another name"
        )
    }

    static func checkHost(_ host: String) throws(CommandFailure) {
        guard let fault = fault(ofHost: host) else { return }
        throw .usage("\"\(host)\" cannot be a host name or IP address in a certificate; \(fault)")
    }

    private static func fault(ofHost host: String) -> String? {
        if let address = IPAddress(strict: host) {
            let isUnspecified: Bool = address.bytes.allSatisfy { $0 == 0 }
            return isUnspecified ? "name the addresses that clients and peers connect to" : nil
        }
        if !host.allSatisfy(\.isASCII) { return "write it in Punycode (xn--…)" }
        if host.contains(where: ":/[%".contains) {
            return "omit the scheme, port, brackets and zone"
        }
        if host.contains(where: ", ".contains) { return "pass each as its own argument" }
        if host.count > maxHostLength { return "use at most \(maxHostLength) characters" }
        var labels: [Substring] = host.split(separator: ".", omittingEmptySubsequences: false)
        // OpenSSL matches no wildcard directly below a top-level domain.
        if labels.count > 2, labels[0] == "*" { labels.removeFirst() }
        if host.dropFirst().contains("*") || labels[0].contains("*") {
            return "a wildcard must have the form *.example.com"
        }
        guard labels.allSatisfy(isLabel) else {
            return "use labels of 1 to \(maxLabelLength) letters, digits and inner hyphens, "
                + "separated by dots"
        }
        let isNumeric: Bool = labels[labels.count - 1].allSatisfy(\.isNumber)
        return isNumeric
            ? "an IPv4 address has four numbers from 0 to 255, without leading zeros" : nil
    }

    /// Underscores are common in the names of containers, and clients match them.
    private static func isLabel(_ label: Substring) -> Bool {
        (1...maxLabelLength).contains(label.count) && label.first != "-" && label.last != "-"
            && label.allSatisfy { $0.isLetter || $0.isNumber || $0 == "-" || $0 == "_" }
    }
}
