import KVClient
import Synchronization

/// Reads the credentials of a running program again, and says once why it cannot use them.
final class ProfileReloader: Sendable {
    private let options: ConnectionOptions
    private let servers: Set<String>
    private let objection: String?
    private let warn: @Sendable (String) -> Void
    private let reported: Mutex<String?> = Mutex(nil)

    /// - Parameter objection: why the program must stay without a user and a certificate.
    init(
        _ options: ConnectionOptions, objection: String?, warn: @escaping @Sendable (String) -> Void
    ) {
        self.options = options
        self.objection = objection
        self.warn = warn
        servers = Set(((try? options.endpointList()) ?? []).map(\.authority))
    }

    func reload() throws(KVClientError) -> KVClientCredentials {
        let credentials: KVClientCredentials?
        do throws(KVClientError) {
            credentials = try read()
        } catch {
            // A syntax error quotes its line, which may be a password.
            let reason: String =
                error.remedy == Profile.syntaxRemedy
                ? "the profile is invalid; run kvctl with it to see why" : "\(error)"
            if reported.withLock({ exchange(&$0, with: reason) }) != reason {
                warn("keeping the previous credentials: \(reason)")
            }
            throw error
        }
        reported.withLock { $0 = nil }
        guard let credentials else { throw Self.refusal("there are no credentials") }
        return credentials
    }

    /// Nil if there are none, as while the profile is being replaced.
    private func read() throws(KVClientError) -> KVClientCredentials? {
        let defaults: EnvironmentDefaults = try options.environmentDefaults(mayBlock: false)
        let user: KVClientUser? = try options.login.identity(defaults) {
            (_) throws(CommandFailure) in
            throw CommandFailure("the profile's password is missing")
        }
        let tls: KVClientTLS = try options.tls(defaults)
        guard user != nil || tls != KVClientTLS() else { return nil }
        // Another cluster's password must not reach this one.
        if !servers.isEmpty,
            servers.isDisjoint(with: try options.endpointList(defaults).map(\.authority))
        {
            throw Self.refusal("the profile now has other endpoints; restart to use them")
        }
        if let objection, user != nil || tls.certificateFile != nil {
            throw Self.refusal(objection)
        }
        return KVClientCredentials(user: user, tls: tls)
    }

    private static func refusal(_ cause: String) -> KVClientError {
        KVClientError(.invalidEndpoint, cause: cause)
    }
}
