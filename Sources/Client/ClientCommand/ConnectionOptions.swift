import ArgumentParser
import KVClient
import MartletSettings
import NIOPosix

/// The flags that select a cluster and the credentials for it.
package struct ConnectionOptions: ParsableArguments, Sendable {
    package init() {}

    package static let defaultEndpoints = "127.0.0.1:2379"

    @Option(
        help: ArgumentHelp(
            "Comma-separated server URLs (default: $MARTLET_ENDPOINTS, or \(defaultEndpoints)).",
            valueName: "url,…"))
    package var endpoints: [String] = []

    @Option(help: "Connection timeout.")
    package var dialTimeout = DurationArgument(.seconds(2))

    @Option(help: "Request timeout.")
    package var commandTimeout = DurationArgument(.seconds(5))

    @Option(
        name: .customLong("cacert"),
        help: ArgumentHelp(
            "CA bundle for verifying https:// servers.",
            valueName: "file"))
    package var caFile: String?

    @Option(
        name: .customLong("cert"),
        help: ArgumentHelp("Client certificate for mTLS.", valueName: "file"))
    package var certificateFile: String?

    @Option(
        name: .customLong("key"),
        help: ArgumentHelp("Private key of the client certificate.", valueName: "file"))
    package var keyFile: String?

    @Flag(
        name: .customLong("insecure-skip-tls-verify"),
        help: "Do not verify server certificates. This allows man-in-the-middle attacks.")
    package var skipsVerification = false

    @OptionGroup package var login: LoginOptions

    @Option(
        help: ArgumentHelp(
            """
            Connection profile: a file, or the name of one in ~/.config/martlet (default: \
            $MARTLET_PROFILE, or default). Its endpoints override those of variables.
            """,
            valueName: "name"))
    package var profile: String?

    /// Creates a client for the configured endpoints, or for members of their cluster.
    ///
    /// - Parameters:
    ///   - loaded: the result of `loadDefaults`, if the caller needs that too.
    ///   - program: the user agent.
    ///   - reason: the reason recorded with its writes; see `KVClientConfiguration.reason`.
    ///   - author: who makes its manual changes, for a cluster without authentication.
    ///   - noCredentialsReason: why the client must not gain a user or a certificate while it runs.
    ///   - warn: learns why a changed profile is ignored, and of a choice between two clusters.
    package func makeClient(
        endpoints: [Endpoint]? = nil, loaded: EnvironmentDefaults? = nil, program: String,
        reason: String? = nil, author: String? = nil,
        noCredentialsReason: String? = nil, warn: @escaping @Sendable (String) -> Void = { _ in }
    ) throws(KVClientError) -> KVClient {
        var configuration = try configuration(program: program, loaded: loaded)
        let listed: [Endpoint] = configuration.endpoints
        let reloader = ProfileReloader(
            self, endpoints: listed, noCredentialsReason: noCredentialsReason, warn: warn)
        configuration.endpoints = endpoints ?? listed
        configuration.reason = reason
        configuration.author = author
        configuration.reloadCredentials = { try reloader.reload() }
        configuration.warn = warn
        return KVClient(configuration, eventLoops: Self.eventLoops)
    }

    /// The settings of a client for the configured endpoints. A caller may replace those with
    /// addresses that the cluster advertises.
    package func configuration(program: String, loaded: EnvironmentDefaults? = nil)
        throws(KVClientError) -> KVClientConfiguration
    {
        let defaults: EnvironmentDefaults =
            if let loaded { try applicable(loaded) } else { try environmentDefaults() }
        var configuration = KVClientConfiguration(
            endpoints: try endpointList(defaults), dialTimeout: dialTimeout.duration,
            commandTimeout: commandTimeout.duration, userAgent: program, tls: try tls(defaults),
            user: try user(defaults))
        configuration.profileEndpoints = configuration.endpoints
        configuration.loginRemedy = defaults.withheldLoginRemedy
        return configuration
    }

    /// Shared, because a command that retries makes a client for each attempt.
    private static let eventLoops = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    // MARK: - Flags and their defaults

    package func endpointList() throws(KVClientError) -> [Endpoint] {
        try endpointList(environmentDefaults())
    }

    /// The TLS settings. Each one falls back to its own default independently.
    package func tls(_ defaults: EnvironmentDefaults) throws(KVClientError) -> KVClientTLS {
        var tls = KVClientTLS(
            caFile: caFile ?? defaults["cacert"]?.text,
            certificateFile: certificateFile ?? defaults["cert"]?.text,
            keyFile: keyFile ?? defaults["key"]?.text, skipsVerification: skipsVerification)
        if !skipsVerification, let given = defaults["insecure-skip-tls-verify"] {
            guard let truth = GoNumber.truth(given.text) else {
                throw KVClientError(
                    .invalidEndpoint, cause: "\(given.source) is \"\(given.text)\"",
                    remedy: "use true or false")
            }
            tls.skipsVerification = truth
        }
        guard (tls.certificateFile == nil) == (tls.keyFile == nil) else {
            throw KVClientError(
                .invalidEndpoint, cause: "--cert and --key must be used together",
                remedy: "pass both or neither")
        }
        return tls
    }

    /// The endpoints; the local default if no flag, variable or profile sets them.
    package func endpointList(_ defaults: EnvironmentDefaults) throws(KVClientError) -> [Endpoint] {
        if !endpoints.isEmpty {
            return try Self.list(endpoints.joined(separator: ","), from: "--endpoints")
        }
        guard let given = defaults["endpoints"] else {
            return try Endpoint.list(Self.defaultEndpoints)
        }
        return try Self.list(given.text, from: given.source)
    }

    /// Parses a list of endpoints. An error names the flag or variable that it came from.
    static func list(_ text: String, from source: String) throws(KVClientError)
        -> [Endpoint]
    {
        do {
            return try Endpoint.list(text)
        } catch {
            throw KVClientError(
                error.kind, cause: "\(source): \(error.cause)", remedy: error.remedy)
        }
    }

    /// Completes a suggested kvctl command with the connection flags of the current one.
    package func suggestion(_ command: String) -> String {
        guard command.hasPrefix("kvctl "), !command.hasSuffix(" --help") else { return command }
        func flag(_ name: String, _ value: String?) -> String {
            command.contains(" \(name) ") ? "" : value.map { " \(name) \($0.shellQuoted)" } ?? ""
        }
        let user: String = command.contains(" --user ") ? "" : login.nameFlag ?? ""
        let start: String = command + user + flag("--profile", profile)
        guard !endpoints.isEmpty else { return start }
        return start + flag("--endpoints", endpoints.joined(separator: ","))
            + flag("--cacert", caFile) + flag("--cert", certificateFile)
            + flag("--key", keyFile)
    }
}
