import Logging
import Synchronization

/// The settings that a running client can read again; see `KVClientConfiguration.reloadCredentials`.
public struct KVClientCredentials: Equatable, Sendable {
    /// The user for the next login.
    public var user: KVClientUser?
    /// The TLS settings for the next connection; nil keeps the current ones.
    public var tls: KVClientTLS?
    /// The endpoints of the profile that these come from.
    package var endpoints: [Endpoint]?

    /// Creates credentials.
    public init(user: KVClientUser?, tls: KVClientTLS? = nil) {
        self.user = user
        self.tls = tls
    }
}

/// Holds the last credentials and endpoints that could be read.
final class CredentialSource: Sendable {
    let roster: Mutex<EndpointRoster>
    private let configuration: KVClientConfiguration
    /// Orders the reloads. Requests need only `roster`, and so wait for no file.
    private let reloading: Mutex<Void> = Mutex(())

    init(_ configuration: KVClientConfiguration) {
        self.configuration = configuration
        roster = Mutex(EndpointRoster(configuration))
    }

    var current: EndpointRoster.Credentials { roster.withLock { $0.credentials } }

    func reload(for endpoint: Int) -> EndpointRoster.Credentials {
        reloading.withLock { _ in
            do {
                guard let new = try configuration.reloadCredentials?() else { return }
                roster.withLock { $0.update(new) }
            } catch {
                // The error's text could quote a password.
                configuration.logger?.warning(
                    "cannot reload the credentials; keeping the last ones")
            }
        }
        return roster.withLock { $0.credentials(for: endpoint) }
    }
}
