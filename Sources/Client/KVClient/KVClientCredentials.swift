import Logging
import Synchronization

/// The settings that a running client can read again; see `KVClientConfiguration.reloadCredentials`.
public struct KVClientCredentials: Equatable, Sendable {
    /// The user for the next login.
    public var user: KVClientUser?
    /// The TLS settings for the next connection; nil keeps the current ones.
    public var tls: KVClientTLS?

    /// Creates credentials.
    public init(user: KVClientUser?, tls: KVClientTLS? = nil) {
        self.user = user
        self.tls = tls
    }
}

/// Holds the last credentials that could be read.
final class CredentialSource: Sendable {
    typealias Current = (user: KVClientUser?, tls: KVClientTLS)

    private let configuration: KVClientConfiguration
    private let latest: Mutex<Current>

    init(_ configuration: KVClientConfiguration) {
        self.configuration = configuration
        latest = Mutex((configuration.user, configuration.tls))
    }

    var current: Current { latest.withLock { $0 } }

    func reload() -> Current {
        latest.withLock { latest in
            do {
                guard let new = try configuration.reloadCredentials?() else { return latest }
                latest.user = new.user
                // Without any TLS setting, an endpoint without a scheme would change to plaintext.
                if let tls = new.tls, tls.isConfigured { latest.tls = tls }
            } catch {
                // The error's text could quote a password.
                configuration.logger?.warning(
                    "cannot reload the credentials; keeping the last ones")
            }
            return latest
        }
    }
}
