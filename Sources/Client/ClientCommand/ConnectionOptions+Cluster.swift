import KVClient

/// Keeps the settings of different clusters apart. Flags, variables and a profile can each name a
/// cluster, and neither a write nor a password may reach the wrong one.
extension ConnectionOptions {
    /// Loads the profile, and decides which variables apply beside it.
    package func environmentDefaults(
        mayBlock: Bool = true,
        environment: @escaping (String) -> String? = EnvironmentDefaults.environment
    ) throws(KVClientError) -> EnvironmentDefaults {
        let name = profile ?? environment("MARTLET_PROFILE").flatMap { $0.isEmpty ? nil : $0 }
        let defaults = EnvironmentDefaults(
            environment: environment,
            profile: try Profile.load(name, mayBlock: mayBlock, environment: environment))
        var sources = defaults.variables(setting: "endpoints")
        let listed = name == nil ? nil : defaults.profile?["endpoints"]
        if profile != nil, let listed {
            // Beside another cluster's endpoints, the variables hold that cluster's credentials.
            let isForeign = sources.contains { (try? Self.overlap($0, listed)) != true }
            let names = Set(sources.map(\.source))
            return defaults.ignoring { isForeign || names.contains($0) }
        }
        guard endpoints.isEmpty else { return defaults }
        let choice: String = Self.choice(sources.first?.text ?? "", beside: name)
        if let listed, environment(Self.choiceVariable) != choice {
            sources.append(.init(source: "MARTLET_PROFILE", text: listed.text))
        }
        for other in sources.dropFirst() where try !Self.overlap(sources[0], other) {
            throw KVClientError(
                .invalidEndpoint,
                cause: "\(sources[0].source) (\(sources[0].text)) and \(other.source) "
                    + "(\(other.text)) have no endpoint in common, so they may name different clusters",
                remedy: "unset one of these variables, or pass --endpoints or --profile")
        }
        return defaults
    }

    /// The credentials for the configured endpoints; nil without a user.
    package func user(
        _ defaults: EnvironmentDefaults,
        ask: (String) throws(CommandFailure) -> String = PasswordPrompt.ask
    ) throws(KVClientError) -> KVClientUser? {
        try withheldLoginRemedy(defaults) == nil ? login.identity(defaults, ask: ask) : nil
    }

    /// Nil unless a password from the profile or the variables is withheld, because an endpoint may be
    /// another cluster's. It goes only to the endpoints that are set beside it, or over TLS that the CA
    /// beside it verifies.
    func withheldLoginRemedy(_ defaults: EnvironmentDefaults) throws(KVClientError) -> String? {
        guard let password = login.passwordSetting(defaults) else { return nil }
        let tls: KVClientTLS = try tls(defaults)
        let given: [Endpoint] = try endpointList(defaults)
        func beside(_ flag: String) -> EnvironmentDefaults.Setting? {
            guard !password.isInProfile else { return defaults.profile?[flag] }
            let family: Substring = password.source.prefix { $0 != "_" }
            return defaults.variables(setting: flag).first { $0.source.hasPrefix(family) }
                ?? defaults[flag]
        }
        let ownCA: String? = beside("cacert")?.text
        var own: [Endpoint] = []
        if !password.isInProfile, defaults.variables(setting: "endpoints").isEmpty {
            return nil
        } else if let listed = beside("endpoints") {
            own = try Self.list(listed.text, from: listed.source)
            // Both families of variables may list members of one cluster.
            for other in defaults.variables(setting: "endpoints")
            where try Self.overlap(listed, other) && !password.isInProfile {
                own += try Self.list(other.text, from: other.source)
            }
        } else if ownCA == nil {
            // A profile with only a login belongs to the endpoints that are set beside it.
            own = profile == nil ? try Self.defaultList(defaults) : given
        }
        let isCAOwn: Bool = ownCA != nil && tls.caFile == ownCA && !tls.skipsVerification
        let foreign: Endpoint? = given.first { endpoint in
            let usesTLS = endpoint.usesTLS(with: tls)
            let isOwn = own.contains {
                $0.hasAddress(of: endpoint) && (usesTLS || !$0.usesTLS(with: tls))
            }
            return !isOwn && !(usesTLS && isCAOwn)
        }
        guard let foreign else { return nil }
        guard password.isInProfile, let path = defaults.profile?.path else {
            let list: String = beside("endpoints")?.source ?? ""
            return
                "the password in \(password.source) was not sent, because \(foreign) is neither in "
                + "\(list) nor verified by the CA that is set beside it; add it to \(list), or pass --user"
        }
        return "the password in \(path) was not sent, because \(foreign) is neither one of that "
            + "profile's endpoints nor verified by its CA; add it to the profile, or pass --user"
    }

    private static func overlap(
        _ first: EnvironmentDefaults.Setting, _ second: EnvironmentDefaults.Setting
    ) throws(KVClientError) -> Bool {
        let others: [Endpoint] = try list(second.text, from: second.source)
        return try list(first.text, from: first.source).contains {
            others.contains(where: $0.hasAddress)
        }
    }
}
