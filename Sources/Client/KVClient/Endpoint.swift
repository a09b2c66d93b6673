import MartletIPAddresses
import MartletSettings

/// The address of a server.
public struct Endpoint: Hashable, Sendable, CustomStringConvertible {
    /// The port that etcd clients use by default.
    public static let defaultPort = 2_379

    /// A host name or an IP address. IPv6 addresses have no brackets.
    public let host: String
    /// The TCP port.
    public let port: Int
    /// True for `https://`, false for `http://`, and nil if the endpoint has no scheme.
    public private(set) var isSecure: Bool?
    /// Whether the client uses TLS although the member advertises `http://`.
    private(set) var isUpgraded: Bool = false
    /// The original text, without surrounding quotes and spaces.
    public let description: String

    /// Parses `host:port`, `http://host:port`, `https://host:port`, `[::1]:port`, or a bare host.
    public init(_ text: String) throws(KVClientError) {
        let address: ServerAddress
        do {
            address = try ServerAddress(text)
        } catch {
            throw Self.invalid(text, error.reason)
        }
        guard address.port != 0 else {
            throw Self.invalid(text, "the port must be a number from 1 to 65535")
        }
        host = address.host
        port = address.port ?? Self.defaultPort
        isSecure = address.isSecure
        description = SettingText.value(text)
    }

    /// Parses a comma-separated list.
    public static func list(_ text: String) throws(KVClientError) -> [Endpoint] {
        var endpoints: [Endpoint] = []
        for part in SettingText.list(text) {
            endpoints.append(try Endpoint(part))
        }
        guard !endpoints.isEmpty else {
            throw invalid(text, "the list of endpoints is empty")
        }
        return endpoints
    }

    /// The value of the `:authority` header.
    package var authority: String { Authority.text(host: host, port: port) }

    package func usesTLS(with tls: KVClientTLS) -> Bool { isSecure ?? tls.isConfigured }

    /// Whether both have the same host and port, whatever their schemes.
    package func hasAddress(of other: Endpoint) -> Bool {
        func name(_ host: String) -> String { host == "localhost" ? "127.0.0.1" : host }
        return port == other.port && name(host.lowercased()) == name(other.host.lowercased())
    }

    /// This address as a client that was given other endpoints uses it. If one of those has TLS, the
    /// client's password and requests never go in plaintext to an address that a member advertises.
    /// A member with a certificate also accepts TLS at an `http://` URL.
    func secured(like given: [Endpoint], tls: KVClientTLS) -> Endpoint {
        guard !usesTLS(with: tls), given.contains(where: { $0.usesTLS(with: tls) }),
            !given.contains(where: { $0.hasAddress(of: self) && !$0.usesTLS(with: tls) })
        else { return self }
        var secured = self
        secured.isSecure = true
        secured.isUpgraded = true
        return secured
    }

    private static func invalid(_ text: String, _ reason: String) -> KVClientError {
        KVClientError(
            .invalidEndpoint, cause: "\"\(text)\" is not a valid endpoint: \(reason)",
            remedy: "write it as http://HOST:PORT or https://HOST:PORT")
    }
}
