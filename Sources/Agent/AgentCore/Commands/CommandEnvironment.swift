import FoundationEssentials
import Glibc
import MartletConfigDocuments

/// The environment variables of a command, as in consul-template's `env` block.
package struct CommandEnvironment: Hashable, Sendable {
    /// With these, a command would speak to systemd on behalf of the agent's unit.
    private static let neverInherited: [String] = ["NOTIFY_SOCKET"]

    /// Whether the command inherits no variables from the agent.
    var isPristine = false
    /// Glob patterns of the inherited variables; all are inherited if it is empty.
    var allowlist: [String] = []
    /// Glob patterns of the variables that are never inherited.
    var denylist: [String] = []
    /// Additional variables.
    var custom: [String: String] = [:]

    /// The agent's own environment.
    package init() {}

    /// Reads an `env` block.
    init(_ node: DocumentNode) throws(DefinitionError) {
        var object = try FileObject(node, "env")
        isPristine = try object.bool("pristine") ?? false
        allowlist = try (object.strings("allowlist") ?? []) + (object.strings("whitelist") ?? [])
        denylist = try (object.strings("denylist") ?? []) + (object.strings("blacklist") ?? [])
        for entry in try object.strings("custom") ?? [] {
            guard let equals = entry.firstIndex(of: "="), equals != entry.startIndex else {
                throw DefinitionError(
                    line: node.line, cause: "an entry of custom has no name",
                    remedy: "write it as NAME=VALUE")
            }
            custom[String(entry[..<equals])] = String(entry[equals...].dropFirst())
        }
        try object.finish()
    }

    /// The differences from the agent's environment; nil removes a variable.
    func changes() -> [String: String?] {
        var changes: [String: String?] = custom
        for name in ProcessInfo.processInfo.environment.keys where custom[name] == nil {
            func matches(_ pattern: String) -> Bool { fnmatch(pattern, name, 0) == 0 }
            let isAllowed = allowlist.isEmpty || allowlist.contains(where: matches)
            if isPristine || !isAllowed || (denylist + Self.neverInherited).contains(where: matches)
            {
                changes.updateValue(nil, forKey: name)
            }
        }
        return changes
    }
}
