import Glibc
import MartletSettings

/// Settings from environment variables, which is how containers and systemd units often configure
/// etcd. A variable is the flag's name in upper case, prefixed with `MARTLET_` or `ETCD_`, such as
/// `ETCD_DATA_DIR` for `--data-dir`.
///
/// As in etcd, a flag overrides its variable, and an empty variable is treated as unset.
struct EnvironmentSettings {
    /// The variable prefixes, in order of precedence.
    private static let prefixes = ["MARTLET_", "ETCD_"]

    private let environment: [String: String]

    init(_ environment: [String: String]) {
        self.environment = environment.compactMapValues { text in
            let value = SettingText.value(text)
            return value.isEmpty ? nil : value
        }
    }

    /// Returns this process's environment.
    static func ofProcess() -> [String: String] {
        var variables: [String: String] = [:]
        var entry = environ
        while let text = entry.pointee {
            let variable = String(cString: text).split(separator: "=", maxSplits: 1)
            if variable.count == 2 { variables[String(variable[0])] = String(variable[1]) }
            entry += 1
        }
        return variables
    }

    /// Returns a flag's value and the name of the variable that supplies it.
    func value(of flag: Flag) -> (name: String, text: String)? {
        for prefix in Self.prefixes {
            for variable in flag.variables {
                if let text = environment[prefix + variable] { return (prefix + variable, text) }
            }
        }
        return nil
    }

    /// The variables that have a known prefix but match no flag, each with the closest known name.
    /// A `MARTLET_` variable is listed only if it is a near miss, because other programs use that
    /// prefix too.
    var unknown: [String] {
        let known = Set(FlagTable.all.flatMap(\.variables))
        return environment.keys.sorted().compactMap { name in
            guard let prefix = Self.prefixes.first(where: name.uppercased().hasPrefix) else {
                return nil
            }
            let rest = String(name.dropFirst(prefix.count))
            if name.hasPrefix(prefix), known.contains(rest) { return nil }
            if let nearest = NearestName.find(rest, among: known.sorted()) {
                return "\(name) (try \(prefix)\(nearest))"
            }
            return prefix == "ETCD_" ? name : nil
        }
    }
}
