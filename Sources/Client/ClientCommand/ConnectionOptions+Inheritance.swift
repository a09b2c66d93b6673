import KVClient
import MartletSettings

/// A command that kvctl runs inherits its choice of a cluster, so that a job does not lock in one cluster
/// and write to another.
extension ConnectionOptions {
    /// Says that kvctl has used these endpoints with this profile, so that they are no conflict.
    static let choiceVariable: String = "MARTLET_CHOICE"

    static func choice(_ endpoints: String, beside profile: String?) -> String {
        "\(endpoints) \(profile ?? "")"
    }

    /// The changes to the environment that have the effect of these flags. Nil removes a variable. A login
    /// from flags is not passed on, and one for another cluster is removed.
    ///
    /// - Parameter used: the endpoints that these options have resolved to.
    package func inheritedVariables(
        for used: [Endpoint],
        environment: @escaping (String) -> String? = EnvironmentDefaults.environment
    ) throws(KVClientError) -> [String: String?] {
        var tls = KVClientTLS(
            caFile: caFile, certificateFile: certificateFile, keyFile: keyFile,
            skipsVerification: skipsVerification)
        guard !endpoints.isEmpty || profile != nil || tls != KVClientTLS() else { return [:] }
        var withoutLogin: ConnectionOptions = self
        withoutLogin.login.user = nil
        withoutLogin.login.password = nil
        let defaults: EnvironmentDefaults = try withoutLogin.environmentDefaults(
            mayBlock: false, environment: environment)
        var changes = VariableChanges(environment: environment)
        changes.remove(Profile.flags, where: defaults.ignores)
        let isReplaced: Bool =
            changes.values["MARTLET_ENDPOINTS"] != nil || changes.values["ETCDCTL_ENDPOINTS"] != nil
        // A pipe can be read only once.
        let isPipe: Bool = profile != nil && defaults.profile == nil
        if let profile {
            changes.values["MARTLET_PROFILE"] =
                profile.contains("/") ? Self.absolute(profile) : profile
        }
        // The command would take the inherited endpoints for those that such a password belongs to.
        if try withoutLogin.withheldLoginRemedy(defaults) != nil || isPipe {
            changes.remove(["user", "password"])
            if isPipe || defaults.profile?["user"] != nil {
                changes.values["MARTLET_PROFILE"] = "/dev/null"
                tls = try self.tls(defaults)
            }
        }
        changes.set("cacert", to: tls.caFile.flatMap(Self.absolute))
        changes.set("cert", to: tls.certificateFile.flatMap(Self.absolute))
        changes.set("key", to: tls.keyFile.flatMap(Self.absolute))
        changes.set("insecure-skip-tls-verify", to: tls.skipsVerification ? "true" : nil)
        guard !endpoints.isEmpty || isReplaced || isPipe else { return changes.values }
        let list: String = used.map(\.description).joined(separator: ",")
        changes.set("endpoints", to: list)
        if let name = changes.values["MARTLET_PROFILE"] ?? environment("MARTLET_PROFILE") {
            changes.values[Self.choiceVariable] = Self.choice(list, beside: name)
        }
        return changes.values
    }

    private static func absolute(_ file: String) -> String? {
        FileIO.realPath(file.rawBytes).map { String(rawBytes: $0) }
    }
}

/// Changes to the variables that stand for connection flags.
private struct VariableChanges {
    let environment: (String) -> String?
    var values: [String: String?] = [:]

    mutating func remove(_ flags: [String], where isStale: (String) -> Bool = { _ in true }) {
        for name in flags.flatMap(EnvironmentDefaults.variables(for:))
        where environment(name) != nil && isStale(name) {
            values.updateValue(nil, forKey: name)
        }
    }

    /// etcdctl's variable changes only if it is set, because etcdctl refuses it beside a flag.
    mutating func set(_ flag: String, to value: String?) {
        guard let value else { return }
        for name in EnvironmentDefaults.variables(for: flag)
        where name.hasPrefix("MARTLET_") || environment(name) != nil {
            values[name] = value
        }
    }
}
