import KVClient

/// Keeps the settings of different clusters apart. Flags, variables and a profile can each name a
/// cluster, and neither a write nor a password may reach the wrong one.
extension ConnectionOptions {
    /// Reads the variables and the profile, and keeps what applies to the chosen cluster.
    package func environmentDefaults(mayBlock: Bool = true) throws(KVClientError)
        -> EnvironmentDefaults
    {
        try applicable(loadDefaults(mayBlock: mayBlock))
    }

    /// Reads the variables and the profile, whichever clusters they are for.
    package func loadDefaults(
        mayBlock: Bool = true,
        environment: @escaping (String) -> String? = EnvironmentDefaults.environment
    ) throws(KVClientError) -> EnvironmentDefaults {
        EnvironmentDefaults(
            environment: environment,
            profile: try Profile.load(
                profileName(environment), mayBlock: mayBlock, environment: environment))
    }

    /// Removes the settings of other clusters than the chosen one, and each login whose password does not
    /// belong to all chosen endpoints. A password without a user is meant for `--user`, wherever that goes.
    package func applicable(_ loaded: EnvironmentDefaults) throws(KVClientError)
        -> EnvironmentDefaults
    {
        var defaults: EnvironmentDefaults = try chooseCluster(loaded)
        guard login.password == nil else { return defaults }
        if login.user == nil { defaults.joinBarePasswordToProfile() }
        for (index, source) in defaults.sources.enumerated()
        where login.user == nil || source.settings["user"] != nil {
            guard let remedy = try objection(toLoginOf: source, defaults) else { continue }
            defaults.sources[index].settings["user"] = nil
            defaults.sources[index].settings["password"] = nil
            defaults.withheldLoginRemedy = defaults.withheldLoginRemedy ?? remedy
        }
        let hasOtherLogin: Bool = login.user != nil || login.passwordSetting(defaults) != nil
        if hasOtherLogin { defaults.withheldLoginRemedy = nil }
        return defaults
    }

    /// The credentials among the applicable defaults; nil without a user.
    package func user(
        _ defaults: EnvironmentDefaults,
        ask: (String) throws(CommandFailure) -> String = PasswordPrompt.ask
    ) throws(KVClientError) -> KVClientUser? {
        defaults.withheldLoginRemedy == nil ? try login.identity(defaults, ask: ask) : nil
    }

    private func profileName(_ environment: (String) -> String?) -> String? {
        profile ?? environment("MARTLET_PROFILE").flatMap { $0.isEmpty ? nil : $0 }
    }

    // MARK: - The cluster

    private func chooseCluster(_ loaded: EnvironmentDefaults) throws(KVClientError)
        -> EnvironmentDefaults
    {
        let name: String? = profileName(loaded.environment)
        let ofVariables: [ListedCluster] =
            loaded.sources.filter { $0.family != nil }.compactMap(\.cluster)
        // The default profile only fills gaps, so it conflicts with nothing.
        let ofProfile: ListedCluster? =
            name == nil ? nil : loaded.sources.first { $0.family == nil }?.cluster
        var chosen: ListedCluster? = profile == nil ? nil : ofProfile
        if chosen == nil, !endpoints.isEmpty {
            let typed: [Endpoint] = try endpointList(loaded)
            chosen = (ofVariables + [ofProfile].compactMap(\.self)).first { $0.overlaps(typed) }
        }
        guard let chosen else {
            let choice: String = Self.choice(ofVariables.first?.list.text ?? "", beside: name)
            let isInherited: Bool = loaded.environment(Self.choiceVariable) == choice
            let named: [ListedCluster] = [isInherited ? nil : ofProfile].compactMap(\.self)
            if endpoints.isEmpty { try Self.requireOneCluster(ofVariables + named) }
            return loaded
        }
        var defaults: EnvironmentDefaults = loaded
        for (index, source) in loaded.sources.enumerated() where source.family != nil {
            defaults.sources[index].settings["endpoints"] = nil
            if source.cluster?.overlaps(chosen.endpoints) == false {
                defaults.sources[index].settings = [:]
            }
        }
        return defaults
    }

    private static func requireOneCluster(_ clusters: [ListedCluster]) throws(KVClientError) {
        guard let first = clusters.first,
            let other = clusters.dropFirst().first(where: { !$0.overlaps(first.endpoints) })
        else { return }
        func describe(_ cluster: ListedCluster) throws(KVClientError) -> String {
            let setting: EnvironmentDefaults.Setting = cluster.list
            // An invalid list overlaps nothing, and has a better error.
            _ = try list(setting.text, from: setting.source)
            return "\(setting.isInProfile ? "MARTLET_PROFILE" : setting.source) (\(setting.text))"
        }
        throw KVClientError(
            .invalidEndpoint,
            cause: "\(try describe(first)) and \(try describe(other)) have no endpoint in common, "
                + "so they may name different clusters",
            remedy: "unset one of these variables, or pass --endpoints or --profile")
    }

    // MARK: - The password

    /// A password goes only to the endpoints that it belongs to, or over TLS that a CA verifies which is
    /// set beside the password or beside those endpoints. Returns the remedy if it would go elsewhere.
    private func objection(toLoginOf source: SettingsSource, _ defaults: EnvironmentDefaults)
        throws(KVClientError) -> String?
    {
        guard let password = source.password, let (own, caFiles) = try home(of: source, defaults)
        else { return nil }
        let tls: KVClientTLS = try tls(defaults)
        func resolved(_ file: String) -> [UInt8] { FileIO.realPath(file.rawBytes) ?? file.rawBytes }
        let isVerified: Bool =
            !tls.skipsVerification
            && tls.caFile.map(resolved).map(caFiles.map(resolved).contains) == true
        let foreign: Endpoint? = try endpointList(defaults).first { endpoint in
            let listed: [Endpoint] = own.filter(endpoint.hasAddress)
            return endpoint.usesTLS(with: tls)
                ? listed.isEmpty && !isVerified : listed.allSatisfy { $0.usesTLS(with: tls) }
        }
        guard let foreign else { return nil }
        let saved: String = defaults.profile?.path ?? ""
        let place: String = password.isInProfile ? saved : password.source
        let list: String =
            source.family.map { source.cluster?.list.source ?? $0 + "ENDPOINTS" }
            ?? (password.isInProfile ? "that profile" : saved)
        return
            "the password in \(place) was not sent, because \(foreign) is neither in \(list) nor "
            + "verified by the CA that is set beside it. If it is a member of that cluster, add it "
            + "there. Otherwise \(password.isInProfile ? "" : "unset \(place), and ")log in with --user NAME"
    }

    /// The endpoints that a source's password belongs to, and the CAs that vouch for further ones. Nil if
    /// it needs no check.
    private func home(of source: SettingsSource, _ defaults: EnvironmentDefaults)
        throws(KVClientError) -> (endpoints: [Endpoint], caFiles: [String])?
    {
        let listed: [ListedCluster] = defaults.sources.compactMap(\.cluster)
        let caFiles: [String] = [source.settings["cacert"]?.text].compactMap(\.self)
        if source.family != nil {
            guard let own = source.cluster else { return caFiles.isEmpty ? nil : ([], caFiles) }
            // Another source may list further members of the same cluster, or have its CA.
            let same: [ListedCluster] = listed.filter { $0.overlaps(own.endpoints) }
            let further: [Endpoint] = same.flatMap(\.endpoints).filter { !own.overlaps([$0]) }
            return (own.endpoints + further, caFiles + same.compactMap(\.caFile))
        }
        guard let used = login.passwordSetting(defaults), used.source == source.password?.source
        else { return nil }
        guard source.cluster == nil, caFiles.isEmpty else {
            return (source.cluster?.endpoints ?? [], caFiles)
        }
        // A saved login without a cluster belongs to the endpoints that are set beside it.
        guard used.isInProfile, profile == nil else { return nil }
        if let beside = listed.first { return (beside.endpoints, []) }
        return (try Endpoint.list(Self.defaultEndpoints), [])
    }
}
