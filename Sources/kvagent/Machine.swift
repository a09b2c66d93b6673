import Glibc

/// The default of `--state`.
enum StateDirectory {
    static var defaultPath: String {
        // systemd sets this to the directory that it created for the unit.
        if let folder = variable("STATE_DIRECTORY") { return folder }
        if geteuid() == 0 { return "/var/lib/kvagent" }
        if let folder = variable("XDG_STATE_HOME") { return folder + "/kvagent" }
        return (variable("HOME") ?? "/tmp") + "/.local/state/kvagent"
    }

    private static func variable(_ name: String) -> String? {
        guard let value = getenv(name) else { return nil }
        let text = String(cString: value)
        return text.hasPrefix("/") ? text : nil
    }
}
