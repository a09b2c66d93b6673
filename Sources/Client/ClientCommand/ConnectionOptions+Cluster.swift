import KVClient

/// Keeps the settings of different clusters apart. Flags, variables and a profile can each name a
/// cluster, and neither a write nor a password may reach the wrong one.
extension ConnectionOptions {
    /// Loads the profile, and decides which variables apply. Each family of variables has a login of its
    /// own, which is ignored if it belongs to another cluster, unless a flag names the user.
    package func environmentDefaults(
        mayBlock: Bool = true,
        environment: @escaping (String) -> String? = EnvironmentDefaults.environment
    ) throws(KVClientError) -> EnvironmentDefaults {
        var defaults: EnvironmentDefaults = try defaultsBesideProfile(mayBlock, environment)
        for family in EnvironmentDefaults.prefixes where login.user == nil && login.password == nil
        {
            guard let remedy = try withheldLoginRemedy(of: family, defaults) else { continue }
            defaults = defaults.ignoring([family + "USER", family + "PASSWORD"].contains)
            defaults.withheldLoginRemedy = defaults.withheldLoginRemedy ?? remedy
        }
        return defaults
    }

    private func defaultsBesideProfile(
        _ mayBlock: Bool, _ environment: @escaping (String) -> String?
    ) throws(KVClientError) -> EnvironmentDefaults {
        let name = profile ?? environment("MARTLET_PROFILE").flatMap { $0.isEmpty ? nil : $0 }
        let defaults = EnvironmentDefaults(
            environment: environment,
            profile: try Profile.load(name, mayBlock: mayBlock, environment: environment))
        var sources = defaults.variables(setting: "endpoints")
        let listed = name == nil ? nil : defaults.profile?["endpoints"]
        if let chosen = chosenList(among: sources, orInProfile: listed) {
            // Beside another cluster's endpoints, a family holds that cluster's credentials.
            let foreign: [String] = EnvironmentDefaults.prefixes.filter { family in
                let own = sources.first { $0.source.hasPrefix(family) } ?? sources.first
                return own.map { (try? Self.overlap($0, chosen)) != true } ?? false
            }
            // Beside `--endpoints`, the lists remain, because they say where a password belongs.
            let lists: Set<String> = Set(sources.map(\.source))
            return defaults.ignoring { [endpoints] in
                lists.contains($0) ? endpoints.isEmpty : foreign.contains(where: $0.hasPrefix)
            }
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

    /// The configured list of endpoints that `--profile` or `--endpoints` chooses, if any.
    private func chosenList(
        among variables: [EnvironmentDefaults.Setting],
        orInProfile listed: EnvironmentDefaults.Setting?
    ) -> EnvironmentDefaults.Setting? {
        if profile != nil, let listed { return listed }
        guard !endpoints.isEmpty else { return nil }
        let flag = EnvironmentDefaults.Setting(
            source: "--endpoints", text: endpoints.joined(separator: ","))
        return (variables + [listed].compactMap(\.self)).first {
            (try? Self.overlap(flag, $0)) == true
        }
    }

    /// The credentials for the configured endpoints; nil without a user.
    package func user(
        _ defaults: EnvironmentDefaults,
        ask: (String) throws(CommandFailure) -> String = PasswordPrompt.ask
    ) throws(KVClientError) -> KVClientUser? {
        try withheldLoginRemedy(defaults) == nil ? login.identity(defaults, ask: ask) : nil
    }

    /// Nil unless the client has no login because its password may be another cluster's.
    func withheldLoginRemedy(_ defaults: EnvironmentDefaults) throws(KVClientError) -> String? {
        guard let password = login.passwordSetting(defaults) else {
            return defaults.withheldLoginRemedy
        }
        guard password.isInProfile, let saved = defaults.profile else { return nil }
        var own: [Endpoint] = []
        if let listed = saved["endpoints"] {
            own = try Self.list(listed.text, from: listed.source)
        } else if saved["cacert"] == nil {
            // A profile with only a login belongs to the endpoints that are set beside it.
            own = profile == nil ? try Self.defaultList(defaults) : try endpointList(defaults)
        }
        return try foreignEndpoint(to: own, ca: saved["cacert"], defaults).map {
            "the password in \(saved.path) was not sent, because \($0) is neither one of that "
                + "profile's endpoints nor verified by its CA; add it to the profile, or pass --user"
        }
    }

    /// The same for the password of one family of variables. Without endpoints of its own it has those of
    /// the other family, and without those it goes anywhere.
    private func withheldLoginRemedy(of family: String, _ defaults: EnvironmentDefaults)
        throws(KVClientError) -> String?
    {
        func own(_ flag: String) -> EnvironmentDefaults.Setting? {
            defaults.variables(setting: flag).first { $0.source.hasPrefix(family) }
        }
        let lists: [EnvironmentDefaults.Setting] = defaults.variables(setting: "endpoints")
        guard
            let password = own("password")
                ?? own("user").flatMap({ $0.text.contains(":") ? $0 : nil }),
            let listed = own("endpoints") ?? lists.first
        else { return nil }
        // Both families may list members of one cluster.
        var members: [Endpoint] = []
        for list in lists where try Self.overlap(listed, list) {
            members += try Self.list(list.text, from: list.source)
        }
        // A CA from elsewhere may be another cluster's, if any setting names one.
        var ca: EnvironmentDefaults.Setting? = own("cacert") ?? defaults["cacert"]
        for list in lists + [defaults.profile?["endpoints"]].compactMap(\.self)
        where try !Self.overlap(listed, list) {
            ca = own("cacert")
        }
        return try foreignEndpoint(to: members, ca: ca, defaults)
            .map {
                "the password in \(password.source) was not sent, because \($0) is neither in \(listed.source) "
                    + "nor verified by the CA that is set beside it. If it is a member of that cluster, add it "
                    + "there, or pass --user"
            }
    }

    /// A password goes only to the endpoints that are set beside it, or over TLS that the CA beside it
    /// verifies. Returns a configured endpoint that is neither.
    private func foreignEndpoint(
        to own: [Endpoint], ca: EnvironmentDefaults.Setting?, _ defaults: EnvironmentDefaults
    ) throws(KVClientError) -> Endpoint? {
        let tls: KVClientTLS = try tls(defaults)
        let isCAOwn: Bool = ca != nil && tls.caFile == ca?.text && !tls.skipsVerification
        return try endpointList(defaults).first { endpoint in
            let usesTLS: Bool = endpoint.usesTLS(with: tls)
            let isOwn: Bool = own.contains {
                $0.hasAddress(of: endpoint) && (usesTLS || !$0.usesTLS(with: tls))
            }
            return !isOwn && !(usesTLS && isCAOwn)
        }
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
