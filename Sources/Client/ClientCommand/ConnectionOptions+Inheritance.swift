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
    /// - Parameter loaded: the result of `loadDefaults`.
    package func inheritedVariables(_ loaded: EnvironmentDefaults) throws(KVClientError)
        -> [String: String?]
    {
        var tls = KVClientTLS(
            caFile: caFile, certificateFile: certificateFile, keyFile: keyFile,
            skipsVerification: skipsVerification)
        guard !endpoints.isEmpty || profile != nil || tls != KVClientTLS() else { return [:] }
        var withoutLogin: ConnectionOptions = self
        withoutLogin.login.user = nil
        withoutLogin.login.password = nil
        let defaults: EnvironmentDefaults = try withoutLogin.applicable(loaded)
        var changes = VariableChanges(environment: loaded.environment)
        for name in loaded.variables.subtracting(defaults.variables) {
            changes.values.updateValue(nil, forKey: name)
        }
        if let profile {
            changes.values["MARTLET_PROFILE"] =
                profile.contains("/") ? Self.absolute(profile) : profile
        }
        // A pipe can be read only once. And the command would take the inherited endpoints for those
        // that a withheld password belongs to.
        let isPipe: Bool = loaded.profile?.isRegularFile == false
        let hasWithheldUser: Bool =
            defaults.withheldLoginRemedy != nil && loaded.profile?["user"] != nil
        if defaults.withheldLoginRemedy != nil { changes.remove(["user", "password"]) }
        // The password that `--user NAME` has used is one for the chosen cluster.
        if login.user?.contains(":") == false, login.password == nil,
            let used = try applicable(loaded)["password"], !used.isInProfile
        {
            changes.values.removeValue(forKey: used.source)
        }
        if isPipe || hasWithheldUser {
            changes.values["MARTLET_PROFILE"] = "/dev/null"
            tls = try self.tls(defaults)
        }
        changes.set("cacert", to: tls.caFile.map(Self.absolute))
        changes.set("cert", to: tls.certificateFile.map(Self.absolute))
        changes.set("key", to: tls.keyFile.map(Self.absolute))
        changes.set("insecure-skip-tls-verify", to: tls.skipsVerification ? "true" : nil)
        let isReplaced: Bool = loaded["endpoints"]?.source != defaults["endpoints"]?.source
        guard !endpoints.isEmpty || isReplaced || isPipe || hasWithheldUser else {
            return changes.values
        }
        let list: String = try endpointList(defaults).map(\.description).joined(separator: ",")
        changes.set("endpoints", to: list)
        if let name = changes.values["MARTLET_PROFILE"] ?? loaded.environment("MARTLET_PROFILE") {
            changes.values[Self.choiceVariable] = Self.choice(list, beside: name)
        }
        return changes.values
    }

    /// Links are kept, because a rotation replaces what they point to.
    private static func absolute(_ file: String) -> String {
        guard !file.hasPrefix("/"), let directory = FileIO.realPath(".".rawBytes) else {
            return file
        }
        return "\(String(rawBytes: directory))/\(file.trimmingPrefix("./"))"
    }
}

/// Changes to the variables that stand for connection flags.
private struct VariableChanges {
    let environment: (String) -> String?
    var values: [String: String?] = [:]

    mutating func remove(_ flags: [String]) {
        for name in flags.flatMap(names) where environment(name) != nil {
            values.updateValue(nil, forKey: name)
        }
    }

    /// etcdctl's variable changes only if it is set, because etcdctl refuses it beside a flag.
    mutating func set(_ flag: String, to value: String?) {
        guard let value else { return }
        for name in names(flag) where name.hasPrefix("MARTLET_") || environment(name) != nil {
            values[name] = value
        }
    }

    private func names(_ flag: String) -> [String] {
        SettingsSource.families.map { SettingsSource.variable(for: flag, in: $0) }
    }
}
