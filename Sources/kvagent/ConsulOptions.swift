import ArgumentParser
import KVClient
import Logging
import MartletAgentCore
import MartletClientCommand
import MartletIPAddresses

/// The flags of the Consul API.
struct ConsulOptions: ParsableArguments {
    /// A recursive delete takes two operations per prefix, and a transaction can have 128.
    private static let maxPrefixes: Int = 32

    @Flag(name: .customLong("consul-api"), help: "Serve Consul's HTTP API on the HTTP address.")
    var isEnabled: Bool = false

    @Option(
        name: .customLong("consul-token-file"),
        help: ArgumentHelp(
            """
            File with the token that Consul API requests must carry. Required if the agent has \
            credentials or listens beyond loopback.
            """,
            valueName: "file"))
    var tokenFile: String?

    @Option(
        name: .customLong("consul-kv-prefix"),
        help: ArgumentHelp(
            """
            Key prefix that the Consul API exposes, or none for no keys (default: all that are not \
            reserved). Repeatable. Required whenever a token is.
            """,
            valueName: "prefix"))
    var keyPrefixes: [String] = []

    @Option(
        name: .customLong("consul-host"),
        help: ArgumentHelp(
            """
            Host name under which clients reach the Consul API, besides localhost, the node name \
            and IP addresses. Repeatable.
            """,
            valueName: "name"))
    var hostNames: [String] = []

    @Flag(
        name: .customLong("consul-rollouts"),
        help: "Serve the staged values of rollouts that select this node on /v1/kv.")
    var servesRollouts: Bool = false

    /// Why the agent must have no credentials; nil if it may.
    var noCredentialsReason: String? {
        missingProtection("lends the agent's credentials to its callers")
    }

    private func missingProtection(_ risk: String) -> String? {
        guard isEnabled, tokenFile == nil || keyPrefixes.isEmpty else { return nil }
        return "the Consul API \(risk); add --consul-token-file FILE and --consul-kv-prefix PREFIX "
            + "(or --consul-kv-prefix none)"
    }

    /// Nil if the API is disabled.
    ///
    /// - Parameter configKeys: the prefix of definitions, before `{node}` is expanded.
    func access(
        _ settings: AgentSettings, _ client: KVClientConfiguration, configKeys: String, log: Logger
    ) throws(CommandFailure) -> ConsulAccess? {
        guard isEnabled else {
            guard tokenFile == nil, keyPrefixes.isEmpty, hostNames.isEmpty, !servesRollouts else {
                throw .usage("the other --consul-… flags need --consul-api")
            }
            return nil
        }
        guard let host = settings.http?.host else {
            throw .usage("--consul-api needs an HTTP address, such as --http 127.0.0.1:8500")
        }
        let hasCredentials = client.user != nil || client.tls.certificateFile != nil
        if hasCredentials, let noCredentialsReason { throw .usage(noCredentialsReason) }
        if !Self.isLoopback(host), let text = missingProtection("is reachable at \(host)") {
            throw .usage(text)
        }
        guard keyPrefixes.count <= Self.maxPrefixes else {
            throw .usage(
                "--consul-kv-prefix can be given at most \(Self.maxPrefixes) times; use shorter prefixes"
            )
        }
        guard !keyPrefixes.contains("") else {
            throw .usage(
                "--consul-kv-prefix is empty, which would expose every key; give a prefix, or none")
        }
        for prefix in keyPrefixes where prefix.hasPrefix("/") || prefix.hasPrefix("martlet/") {
            throw .usage(
                "--consul-kv-prefix \(prefix): keys that begin with / or martlet/ are never exposed"
            )
        }
        var access = ConsulAccess()
        access.servesRollouts = servesRollouts
        do throws(DefinitionError) {
            if let tokenFile { access.tokenFile = try TokenFile(path: tokenFile, log: log) }
        } catch {
            throw .usage("\(error)")
        }
        if !keyPrefixes.isEmpty { access.keyPrefixes = keyPrefixes.filter { $0 != "none" } }
        // Other nodes' definitions can run programs, too.
        if !configKeys.isEmpty {
            let end = configKeys.firstRange(of: "{node}")?.lowerBound ?? configKeys.endIndex
            access.hiddenPrefixes = [String(configKeys[..<end])]
        }
        access.hostNames =
            hostNames
            + [settings.machine.node, settings.machine.address, host].filter { !$0.isEmpty }
        return access
    }

    private static func isLoopback(_ host: String) -> Bool {
        guard let address = IPAddress(host) else { return host == "localhost" }
        return address.isIPv6 ? address == IPAddress("::1") : address.bytes.first == 127
    }
}
