import Glibc
import MartletSettings

/// The defaults for omitted flags. The order of precedence is `MARTLET_*` variables, `ETCDCTL_*`
/// variables, then the profile.
package struct EnvironmentDefaults {
    package struct Setting {
        /// The variable or profile line that set it, for error messages.
        package let source: String
        package let text: String
        var isInProfile: Bool = false
    }

    let environment: (String) -> String?
    let profile: Profile?
    /// In the order of their precedence.
    var sources: [SettingsSource]
    /// Why a login has been removed from its source.
    var withheldLoginRemedy: String?

    /// A family without endpoints is for the cluster of the other family.
    package init(environment: @escaping (String) -> String?, profile: Profile? = nil) {
        self.environment = environment
        self.profile = profile
        sources = SettingsSource.families.map { .init(family: $0, environment: environment) }
        let listed: ListedCluster? = sources.lazy.compactMap(\.cluster).first
        for index in sources.indices { sources[index].cluster = sources[index].cluster ?? listed }
        if let profile { sources.append(SettingsSource(profile)) }
    }

    /// A flag's default, or nil.
    package subscript(flag: String) -> Setting? {
        sources.lazy.compactMap { $0.settings[flag] }.first
    }

    /// The names of the variables that set a flag's default.
    var variables: Set<String> {
        Set(sources.flatMap(\.settings.values).filter { !$0.isInProfile }.map(\.source))
    }

    /// A password variable without a user, endpoints and a CA says nothing about its cluster. It
    /// therefore only completes the login of a profile that has no password, and counts as part of that.
    mutating func joinBarePasswordToProfile() {
        guard self["user"]?.isInProfile == true, let saved = sources.indices.last else { return }
        for index in sources.indices.dropLast()
        where sources[index].cluster == nil && sources[index].settings["cacert"] == nil {
            let bare: Setting? = sources[index].settings.removeValue(forKey: "password")
            if sources[saved].password == nil { sources[saved].settings["password"] = bare }
        }
    }

    /// Reads an environment variable.
    package static func environment(_ name: String) -> String? {
        getenv(name).map { String(rawCString: $0) }
    }
}
