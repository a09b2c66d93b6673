import MartletIPAddresses
import MartletSettings
import MartletSocketTransport

/// A URL of the form `http://host:port` or `https://host:port`, as in etcd's flags.
struct Endpoint: Hashable, Sendable, CustomStringConvertible {
    var host: String
    var port: Int
    /// Whether the URL uses TLS.
    var isSecure = false

    /// The canonical URL. Member IDs are derived from it, so it must never change for a URL that
    /// was once accepted.
    var description: String { (isSecure ? "https://" : "http://") + address }

    /// Whether the host is an IPv6 address.
    var isIPv6: Bool { host.utf8.contains(UInt8(ascii: ":")) }

    /// The host and port, without the scheme.
    var address: String { Authority.text(host: host, port: port) }

    init(host: String, port: Int, isSecure: Bool = false) {
        self.host = host
        self.port = port
        self.isSecure = isSecure
    }

    /// Parses one URL. `flag` names its source in errors.
    init(_ text: String, flag: String) throws(StartupError) {
        func invalid(_ reason: String) -> StartupError {
            .settings(
                "\(flag) has \"\(text)\": \(reason)",
                remedy: "use the form http://HOST:PORT or https://HOST:PORT")
        }
        let address: ServerAddress
        do {
            address = try ServerAddress(text)
        } catch {
            throw invalid(error.reason)
        }
        guard let port = address.port else { throw invalid("the port is missing") }
        self.init(host: address.host, port: port, isSecure: address.isSecure ?? false)
    }

    /// Parses a comma-separated list of URLs.
    static func list(_ text: String, flag: String) throws(StartupError) -> [Endpoint] {
        var endpoints: [Endpoint] = []
        for part in SettingText.list(text) {
            endpoints.append(try Endpoint(part, flag: flag))
        }
        guard !endpoints.isEmpty else {
            throw .settings("\(flag) is empty", remedy: "set at least one URL")
        }
        return endpoints
    }

    /// Parses URLs that were validated earlier or come from a peer; invalid ones are skipped.
    static func all(_ urls: [String]) -> [Endpoint] {
        urls.compactMap { try? Endpoint($0, flag: "a URL") }
    }

    var resolvable: ResolvableURL { ResolvableURL(host: host, port: port, isSecure: isSecure) }
}

extension [Endpoint] {
    /// Returns the first endpoint that has the same host and port as one of `others`. Each one with
    /// port 0 gets a port of its own.
    func first(sharedWith others: [Endpoint]) -> Endpoint? {
        first { endpoint in endpoint.port != 0 && others.contains { $0.address == endpoint.address }
        }
    }
}
