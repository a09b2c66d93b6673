import Configuration
import KVClient

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension KVClientConfiguration {
    private struct InvalidLogin: Error, CustomStringConvertible {
        let path: String

        var description: String { "\(path) has no login; write USER:PASSWORD in its first line" }
    }

    /// Reads `MARTLET_ENDPOINTS`, `MARTLET_CACERT`, `MARTLET_CERT`, `MARTLET_KEY` and
    /// `MARTLET_LOGIN_FILE`. All the files can be replaced while the program runs.
    init(_ settings: ConfigReader) throws {
        self.init(
            endpoints: try Endpoint.list(settings.requiredString(forKey: "endpoints")),
            tls: KVClientTLS(
                caFile: settings.string(forKey: "cacert"),
                certificateFile: settings.string(forKey: "cert"),
                keyFile: settings.string(forKey: "key")))
        guard let path = settings.string(forKey: "loginFile") else { return }
        user = try Self.readLogin(path)
        reloadCredentials = { KVClientCredentials(user: try Self.readLogin(path)) }
    }

    private static func readLogin(_ path: String) throws -> KVClientUser {
        let line = try String(contentsOfFile: path, encoding: .utf8).prefix { !$0.isNewline }
        let parts = line.split(separator: ":", maxSplits: 1)
        guard parts.count == 2 else { throw InvalidLogin(path: path) }
        return KVClientUser(name: String(parts[0]), password: String(parts[1]))
    }
}
