import MartletIPAddresses

/// A server address in the form `http://host:port`, `https://host:port`, `host:port` or `host`.
public struct ServerAddress: Hashable, Sendable {
    /// The host name or IP address as written; an IPv6 address has no brackets.
    public let host: String
    /// The TCP port, from 0 to 65535; nil if the address has none.
    public let port: Int?
    /// True for `https://`, false for `http://`, and nil without a scheme.
    public let isSecure: Bool?

    /// The error for an invalid address.
    public struct Failure: Error, Hashable, Sendable {
        /// The cause, worded to follow a colon in a message.
        public let reason: String
    }

    /// Parses one address.
    public init(_ text: String) throws(Failure) {
        var rest = SettingText.value(text)[...]
        let scheme = rest.prefix { $0 != ":" }
        if rest[scheme.endIndex...].hasPrefix("://") {
            guard ["http", "https"].contains(scheme.lowercased()) else {
                throw Self.unsupportedScheme(scheme)
            }
            isSecure = scheme.lowercased() == "https"
            rest = rest[scheme.endIndex...].dropFirst("://".count)
        } else {
            isSecure = nil
        }
        while rest.last == "/" { rest.removeLast() }
        guard !rest.contains("/") else { throw Failure(reason: "the address must not have a path") }
        guard !rest.contains(where: \.isWhitespace) else {
            throw Failure(
                reason: "the address contains a space; separate several servers with commas")
        }
        let portText: Substring?
        (host, portText) = try Self.split(rest)
        port = try portText.map { (text) throws(Failure) in try Self.port(text) }
    }

    private static func unsupportedScheme(_ scheme: Substring) -> Failure {
        switch scheme.lowercased() {
        case "unix", "unixs": Failure(reason: "only TCP is supported, not Unix domain sockets")
        default: Failure(reason: "the scheme \"\(scheme)\" is not supported")
        }
    }

    /// Splits an address into host and port.
    private static func split(_ text: Substring) throws(Failure) -> (String, Substring?) {
        var host = text
        var port: Substring?
        if text.first == "[", let bracket = text.firstIndex(of: "]") {
            host = text[..<bracket].dropFirst()
            let rest = text[bracket...].dropFirst()
            guard rest.isEmpty || rest.first == ":" else {
                throw Failure(reason: "only a port can follow the closing bracket")
            }
            if !rest.isEmpty { port = rest.dropFirst() }
        } else if let colon = text.lastIndex(of: ":") {
            host = text[..<colon]
            port = text[colon...].dropFirst()
            // Stored member URLs can have an IPv6 address without brackets before a port. Without
            // a port, its last group would be mistaken for one.
            guard !host.contains(":") || IPAddress(String(host)) != nil else {
                throw Failure(reason: "an IPv6 address needs brackets, as in [::1]:2379")
            }
        }
        guard !host.isEmpty else { throw Failure(reason: "the host is missing") }
        return (String(host), port)
    }

    private static func port(_ text: Substring) throws(Failure) -> Int {
        guard let number = Int(text), (0...65_535).contains(number) else {
            throw Failure(reason: "the port must be a number from 1 to 65535")
        }
        return number
    }
}
