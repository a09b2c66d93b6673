import ArgumentParser
import KVClient
import Synchronization

/// The credential flags, compatible with etcdctl.
package struct LoginOptions: ParsableArguments, Sendable {
    package init() {}

    @Option(
        help: ArgumentHelp(
            "User to authenticate as (default: $ETCDCTL_USER). Prompts for a missing password.",
            valueName: "name[:password]"))
    package var user: String?

    @Option(
        help: ArgumentHelp(
            "Password (default: $ETCDCTL_PASSWORD). Flags are visible to other local users.",
            valueName: "password"))
    package var password: String?

    /// The passwords from the prompt by their user, so that a command with several clients prompts once.
    private static let typed: Mutex<[String: String]> = Mutex([:])

    /// The credentials, or nil if no user is configured.
    package func identity(
        _ defaults: EnvironmentDefaults,
        ask: (String) throws(CommandFailure) -> String = PasswordPrompt.ask
    ) throws(KVClientError) -> KVClientUser? {
        let setting = user == nil ? defaults["user"] : nil
        guard let text = user ?? setting?.text, !text.isEmpty else {
            guard password == nil else {
                throw Self.invalidSetting("--password requires --user", "add --user NAME")
            }
            return nil
        }
        // With a separate password, a colon is part of the user name. `--user NAME:PASSWORD` takes
        // precedence over a password from the environment.
        let colon = text.firstIndex(of: ":")
        var usualPassword = user == nil || colon == nil ? defaults["password"] : nil
        // A profile's password applies only to that profile's user.
        if usualPassword?.isInProfile == true, setting?.isInProfile != true { usualPassword = nil }
        if let password = password ?? usualPassword?.text {
            return KVClientUser(name: text, password: password)
        }
        if let colon {
            return KVClientUser(
                name: String(text[..<colon]), password: String(text[text.index(after: colon)...]))
        }
        if let password = Self.typed.withLock({ $0[text] }) {
            return KVClientUser(name: text, password: password)
        }
        do throws(CommandFailure) {
            let password = try ask("Password: ")
            Self.typed.withLock { $0[text] = password }
            return KVClientUser(name: text, password: password)
        } catch {
            throw Self.invalidSetting(
                error.text,
                "pass --password, or set MARTLET_PASSWORD or ETCDCTL_PASSWORD, and unset any variables "
                    + "of that family that name another cluster")
        }
    }

    /// The variable or the profile's line from which `identity` takes the password, unless a flag names
    /// the login.
    func passwordSetting(_ defaults: EnvironmentDefaults) -> EnvironmentDefaults.Setting? {
        guard user == nil, password == nil, let name = defaults["user"] else { return nil }
        if let separate = defaults["password"], !separate.isInProfile || name.isInProfile {
            return separate
        }
        return name.text.contains(":") ? name : nil
    }

    /// The `--user` flag for suggested commands, without the password.
    package var nameFlag: String? {
        guard let user else { return nil }
        let name = password == nil ? String(user.prefix { $0 != ":" }) : user
        return " --user " + name.shellQuoted
    }

    private static func invalidSetting(_ cause: String, _ remedy: String) -> KVClientError {
        KVClientError(.invalidEndpoint, cause: cause, remedy: remedy)
    }
}
