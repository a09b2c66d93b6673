import KVClient

/// A place that can describe a cluster and hold a login for it: a family of variables, or a profile.
struct SettingsSource {
    /// The prefixes of the two families of variables, in the order of their precedence.
    static let families: [String] = ["MARTLET_", "ETCDCTL_"]

    /// The prefix of its variables; nil for a profile.
    let family: String?
    /// By the name of their flag.
    var settings: [String: EnvironmentDefaults.Setting] = [:]
    /// The cluster that its settings are for; nil if nothing says which.
    var cluster: ListedCluster?

    /// An empty variable is treated as unset, as in etcdctl.
    init(family: String, environment: (String) -> String?) {
        self.family = family
        for flag in Profile.flags {
            let name: String = Self.variable(for: flag, in: family)
            guard let text = environment(name), !text.isEmpty else { continue }
            settings[flag] = .init(source: name, text: text)
        }
        cluster = ListedCluster(settings)
    }

    init(_ profile: Profile) {
        family = nil
        for flag in Profile.flags { settings[flag] = profile[flag] }
        cluster = ListedCluster(settings)
    }

    /// The setting that holds its password.
    var password: EnvironmentDefaults.Setting? {
        settings["password"] ?? settings["user"].flatMap { $0.text.contains(":") ? $0 : nil }
    }

    static func variable(for flag: String, in family: String) -> String {
        family + flag.uppercased().replacing("-", with: "_")
    }
}

/// A cluster, as one list of endpoints and the CA beside it describe it.
struct ListedCluster {
    let list: EnvironmentDefaults.Setting
    /// Empty if the list is invalid, which is an error only if a command uses it.
    let endpoints: [Endpoint]
    let caFile: String?

    init?(_ settings: [String: EnvironmentDefaults.Setting]) {
        guard let list = settings["endpoints"] else { return nil }
        self.list = list
        endpoints = (try? Endpoint.list(list.text)) ?? []
        caFile = settings["cacert"]?.text
    }

    /// Lists name the same cluster if they have a host and port in common.
    func overlaps(_ others: [Endpoint]) -> Bool {
        others.contains { endpoints.contains(where: $0.hasAddress) }
    }
}
