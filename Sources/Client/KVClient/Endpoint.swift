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
    public let isSecure: Bool?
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

    private static func invalid(_ text: String, _ reason: String) -> KVClientError {
        KVClientError(
            .invalidEndpoint, cause: "\"\(text)\" is not a valid endpoint: \(reason)",
            remedy: "write it as http://HOST:PORT or https://HOST:PORT")
    }
}
