import KVClient
import Synchronization

/// Reads a running program's credentials and endpoints again, and says once why it cannot use them.
final class ProfileReloader: Sendable {
    private let options: ConnectionOptions
    private let beganWithDefaultEndpoints: Bool
    private let servers: Mutex<Set<String>>
    private let noCredentialsReason: String?
    private let warn: @Sendable (String) -> Void
    private let reported: Mutex<String?> = Mutex(nil)

    /// - Parameter noCredentialsReason: why the program must stay without a user and a certificate.
    init(
        _ options: ConnectionOptions, endpoints: [Endpoint], noCredentialsReason: String?,
        warn: @escaping @Sendable (String) -> Void
    ) {
        self.options = options
        self.noCredentialsReason = noCredentialsReason
        self.warn = warn
        servers = Mutex(Set(endpoints.map(\.authority)))
        beganWithDefaultEndpoints =
            endpoints.map(\.description) == [ConnectionOptions.defaultEndpoints]
    }

    func reload() throws(KVClientError) -> KVClientCredentials {
        let credentials: KVClientCredentials?
        do throws(KVClientError) {
            credentials = try read()
        } catch {
            // A syntax error quotes its line, which may be a password.
            let reason: String =
                error.remedy == Profile.syntaxRemedy
                ? "the connection profile is invalid; run kvctl with it to see why" : "\(error)"
            if reported.withLock({ exchange(&$0, with: reason) }) != reason {
                warn("keeping the previous credentials and endpoints: \(reason)")
            }
            throw error
        }
        reported.withLock { $0 = nil }
        guard let credentials else { throw Self.refusal("the connection profile has no endpoints") }
        let listed = Set((credentials.endpoints ?? []).map(\.authority))
        if servers.withLock({ exchange(&$0, with: listed) }).isDisjoint(with: listed) {
            warn(
                "the connection profile now has other endpoints; its credentials apply only to those"
            )
        }
        return credentials
    }

    /// Nil if the endpoints are missing, as while the profile is being replaced.
    private func read() throws(KVClientError) -> KVClientCredentials? {
        let defaults: EnvironmentDefaults = try options.environmentDefaults(mayBlock: false)
        let user: KVClientUser? = try options.user(defaults) {
            (_) throws(CommandFailure) in
            throw CommandFailure("the connection profile's password is missing")
        }
        let tls: KVClientTLS = try options.tls(defaults)
        let hasEndpoints: Bool = !options.endpoints.isEmpty || defaults["endpoints"] != nil
        guard hasEndpoints || beganWithDefaultEndpoints else { return nil }
        if let noCredentialsReason, user != nil || tls.certificateFile != nil {
            throw Self.refusal(noCredentialsReason)
        }
        var credentials = KVClientCredentials(user: user, tls: tls)
        credentials.endpoints = try options.endpointList(defaults)
        return credentials
    }

    private static func refusal(_ cause: String) -> KVClientError {
        KVClientError(.invalidEndpoint, cause: cause)
    }
}
