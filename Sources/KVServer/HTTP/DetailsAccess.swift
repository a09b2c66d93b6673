import MartletIPAddresses
import MartletSettings
import NIOCore

/// Access control for `/health?details`. It is open to all clients unless an API key or networks
/// are configured.
struct DetailsAccess: Sendable {
    static let keyHeader = "x-api-key"

    /// The required value of the API key header.
    private var key: [UInt8]?
    private var networks: [IPNetwork] = []

    /// Creates a policy that allows all clients.
    init() {}

    func allows(_ request: HTTPRequest, from address: SocketAddress?) -> Bool {
        guard key != nil || !networks.isEmpty else { return true }
        if let key, let given = request.headers.first(name: Self.keyHeader),
            Secrets.areEqual(Array(given.utf8)[...], key[...])
        {
            return true
        }
        guard let host = address?.ipAddress, let network = IPNetwork(host) else { return false }
        return networks.contains { $0.contains(network) }
    }
}

extension DetailsAccess {
    init(_ settings: RawSettings) throws(StartupError) {
        if let file = settings.explicitValue("health-details-key-file") {
            let source = settings.source("health-details-key-file")
            let content = try ConfigurationFile.bytes(of: file.text, "the key", source: source)
            // Trim whitespace: editors add a trailing newline, and header values are trimmed.
            let text = String(decoding: content, as: UTF8.self)
            let key = text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace)
            guard !key.isEmpty else {
                throw .settings(
                    "\(source) names an empty file", remedy: "write the API key to that file")
            }
            self.key = Array(String(key.reversed()).utf8)
        }
        for text in SettingText.list(settings.text("health-details-from")) {
            guard let network = IPNetwork(text) else {
                throw .settings(
                    "\(settings.source("health-details-from")) has the invalid address \"\(text)\"",
                    remedy: "use addresses such as 10.0.4.7, or networks such as 10.0.0.0/8")
            }
            networks.append(network)
        }
    }
}
