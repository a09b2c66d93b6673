import Glibc
import MartletSettings

/// The defaults for omitted flags. The order of precedence is `MARTLET_*` variables, `ETCDCTL_*`
/// variables, then the profile.
package struct EnvironmentDefaults {
    package struct Setting {
        /// The variable or profile line that set it, for error messages.
        package let source: String
        package let text: String
        var isInProfile = false
    }

    /// Of the two families of variables.
    static let prefixes: [String] = ["MARTLET_", "ETCDCTL_"]

    private let environment: (String) -> String?
    let profile: Profile?
    /// Whether a variable belongs to another cluster than the chosen one.
    private(set) var ignores: (_ variable: String) -> Bool = { _ in false }
    /// Why the login of a family is ignored.
    var withheldLoginRemedy: String?

    package init(environment: @escaping (String) -> String?, profile: Profile? = nil) {
        self.environment = environment
        self.profile = profile
    }

    /// A flag's default, or nil. An empty variable is treated as unset, as in etcdctl.
    package subscript(flag: String) -> Setting? { variables(setting: flag).first ?? profile?[flag] }

    /// The variables that set a flag, in the order of their precedence.
    func variables(setting flag: String) -> [Setting] {
        Self.variables(for: flag).compactMap { name in
            environment(name).flatMap {
                $0.isEmpty || ignores(name) ? nil : Setting(source: name, text: $0)
            }
        }
    }

    /// These defaults without some variables.
    func ignoring(_ isIgnored: @escaping (_ variable: String) -> Bool) -> EnvironmentDefaults {
        var defaults: EnvironmentDefaults = self
        defaults.ignores = { [ignores] in ignores($0) || isIgnored($0) }
        return defaults
    }

    package static func variables(for flag: String) -> [String] {
        prefixes.map { $0 + flag.uppercased().replacing("-", with: "_") }
    }

    /// Reads an environment variable.
    package static func environment(_ name: String) -> String? {
        getenv(name).map { String(rawCString: $0) }
    }
}
