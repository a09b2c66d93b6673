import FoundationEssentials
import MartletByteCoding
import MartletIPAddresses
import MartletSettings
import MartletTextDecoding

/// The URL of an HTTP check or of a redirect, which can contain `user:password@`.
package struct CheckURL: Sendable {
    /// Why a string is not a usable URL. It never quotes the string.
    package struct Invalid: Error, CustomStringConvertible {
        package let description: String
    }

    package let isSecure: Bool
    /// IPv6 addresses have no brackets.
    package let host: String
    /// From 0 to 65535; NIO traps on any other.
    package let port: Int
    /// The path and the query, with everything percent-encoded that a request line cannot carry.
    package let target: String
    /// The credentials for basic authentication (RFC 7617); nil if the URL has none.
    package private(set) var basicToken: String?
    /// The password in each form in which a server could echo it.
    package private(set) var passwords: [String] = []

    package init(_ url: String) throws(Invalid) {
        let bytes = ArraySlice(url.utf8)
        let scheme = Self.text(bytes.prefix { $0 != UInt8(ascii: ":") }).lowercased()
        guard ["http", "https"].contains(scheme),
            bytes.dropFirst(scheme.utf8.count).starts(with: "://".utf8)
        else { throw Invalid(description: "the scheme is neither http nor https") }
        isSecure = scheme == "https"
        let authority = bytes.dropFirst(scheme.utf8.count + 3).prefix { !"/?#".utf8.contains($0) }
        let at = authority.lastIndex(of: UInt8(ascii: "@"))
        let address = try Self.address(at.map { authority[($0 + 1)...] } ?? authority)
        host = address.host
        port = address.port ?? (isSecure ? 443 : 80)
        let rest = bytes[authority.endIndex...].prefix { $0 != UInt8(ascii: "#") }
        target = (rest.first == UInt8(ascii: "/") ? "" : "/") + Self.encoded(rest)
        guard let at else { return }
        let user = authority[..<at].prefix { $0 != UInt8(ascii: ":") }
        let written = authority[user.endIndex..<at].dropFirst()
        let password = PercentEncoding.decode(written)
        let token = Base64.encode(PercentEncoding.decode(user) + [UInt8(ascii: ":")] + password)
        basicToken = token
        passwords = [token, Self.text(written), Self.text(password[...])].filter { !$0.isEmpty }
    }

    /// The value of the `Host` header.
    package var authority: String {
        let name: String = host.contains(":") ? String(host.prefix { $0 != "%" }) : host
        let isDefaultPort: Bool = port == (isSecure ? 443 : 80)
        return Authority.text(host: name, port: isDefaultPort ? nil : port)
    }

    package func hasSameOrigin(as other: CheckURL) -> Bool {
        (isSecure, host.lowercased(), port) == (other.isSecure, other.host.lowercased(), other.port)
    }

    /// Whether a `Location` header begins with a scheme.
    package static func isAbsolute(_ location: String) -> Bool {
        location.prefixMatch(of: /[A-Za-z][A-Za-z0-9+.-]*:/) != nil
    }

    /// The URL that a `Location` header names, which may be relative to this one.
    package func resolving(_ location: String) throws(Invalid) -> CheckURL {
        if Self.isAbsolute(location) { return try CheckURL(location) }
        let scheme = isSecure ? "https:" : "http:"
        if location.hasPrefix("//") { return try CheckURL(scheme + location) }
        let origin = "\(scheme)//\(Authority.text(host: host, port: port))"
        guard
            let base = URL(string: origin.replacing("%", with: "%25") + target),
            let url = URL(string: Self.encoded(ArraySlice(location.utf8)), relativeTo: base)
        else { throw Invalid(description: "the path is malformed") }
        return try CheckURL(url.absoluteString)
    }

    private static func address(_ written: ArraySlice<UInt8>) throws(Invalid) -> ServerAddress {
        let bytes = PercentEncoding.decode(written)
        guard bytes.allSatisfy({ $0 > 0x20 && $0 != 0x7f && !"/@?#".utf8.contains($0) }) else {
            throw Invalid(description: "the host contains a space or another invalid character")
        }
        // As in Go, an empty port is the default one, and an empty host is this machine.
        let address = text(bytes.dropLast(bytes.last == UInt8(ascii: ":") ? 1 : 0))
        do {
            return try ServerAddress(address.hasPrefix(":") ? "127.0.0.1" + address : address)
        } catch {
            throw Invalid(description: error.reason)
        }
    }

    private static func encoded(_ bytes: ArraySlice<UInt8>) -> String {
        PercentEncoding.encode(bytes) {
            $0 <= 0x20 || $0 >= 0x7f || #""<>\^`{|}"#.utf8.contains($0)
        }
    }

    private static func text(_ bytes: ArraySlice<UInt8>) -> String {
        String(decoding: bytes, as: UTF8.self)
    }
}
