import MartletFileAccess
import MartletSettings

/// Reads the `--config-file`, which has etcd's format: one setting under each flag's name.
enum ConfigurationFile {
    /// The maximum file size, far above what all settings need.
    private static let maxFileBytes = 1 << 20

    /// etcd's nested sections, each with the prefix that turns a key into its flag name, and the
    /// keys whose flag has a different name.
    private static let groups: [String: (prefix: String, renamed: [String: String])] = [
        "client-transport-security": (
            "",
            [
                "allowed-hostname": "client-cert-allowed-hostname",
                "allowed-cn": "client-cert-allowed-cn",
            ]
        ),
        "peer-transport-security": (
            "peer-",
            [
                "allowed-hostname": "peer-cert-allowed-hostname",
                "allowed-cn": "peer-cert-allowed-cn",
            ]
        ),
        "socket-options": ("socket-", [:]),
        "discovery-config": ("discovery-", [:]),
    ]

    /// Keys for which etcd treats 0 as the default. Generated files often contain such zero values.
    private static let zeroMeansDefault: Set<String> = [
        "auth-token-ttl", "bcrypt-cost", "self-signed-cert-validity",
        "warning-unary-request-duration", "watch-progress-notify-interval",
    ]

    /// Reads the settings from a file.
    static func read(_ path: String) throws(StartupError) -> RawSettings {
        try settings(in: try bytes(of: path), called: path)
    }

    static func settings(in bytes: [UInt8], called path: String) throws(StartupError)
        -> RawSettings
    {
        let document: YAMLDocument
        do {
            document = try YAMLDocument(bytes)
        } catch {
            let place = error.line.map { "\(path):\($0)" } ?? path
            throw .settings("\(place): \(error.cause)", remedy: error.remedy)
        }
        var settings = RawSettings()
        settings.file = path
        for entry in document.entries {
            let name = entry.key.lowercased()
            guard case .mapping(let members) = entry.value else {
                if groups[name] == nil {
                    try take(entry, as: name, of: path, into: &settings)
                } else if case .empty = entry.value {
                    continue
                } else {
                    throw .settings(
                        "\(path):\(entry.line): \(entry.key) is a section, but has a single value",
                        remedy: "indent its settings below it")
                }
                continue
            }
            guard let group = groups[name] else {
                throw .settings(
                    "\(path):\(entry.line): \(entry.key) is not a section",
                    remedy: FlagTable[name] == nil
                        ? unknownRemedy(name, among: Array(groups.keys))
                        : "give it a single value")
            }
            for member in members {
                let key = member.key.lowercased()
                let flag =
                    group.renamed[key] ?? (key.hasPrefix(group.prefix) ? "" : group.prefix) + key
                try take(member, as: flag, of: path, into: &settings)
            }
        }
        return settings
    }

    private static func take(
        _ entry: YAMLDocument.Entry, as name: String, of path: String,
        into settings: inout RawSettings
    ) throws(StartupError) {
        let place = "\(path):\(entry.line)"
        guard let flag = FlagTable[name] else {
            throw .settings(
                "\(place): unknown setting \(entry.key)",
                remedy: unknownRemedy(name, among: FlagTable.names + groups.keys.sorted()))
        }
        guard flag.name != FlagTable.configFile else {
            throw .settings(
                "\(place): config-file cannot be set in a file", remedy: "remove the line")
        }
        let source = "\(place): \(entry.key)"
        if let earlier = settings.values[flag.name] {
            throw .settings(
                "\(source) duplicates \(earlier.source)", remedy: "remove one of them")
        }
        switch entry.value {
        case .empty: break
        case .text("0") where zeroMeansDefault.contains(flag.name): break
        case .text(let text):
            // In the file, a bare number is a duration in nanoseconds, as in etcd.
            let isBare = flag.kind == .duration && GoNumber.integer(text) != nil
            try settings.set(flag, isBare ? text + "ns" : text, source: source)
        case .list(let values):
            guard flag.kind == .list else {
                throw .settings("\(source) is a list", remedy: "use a single value")
            }
            try settings.set(flag, elements: values, source: source)
        case .mapping:
            throw .settings("\(source) has nested settings", remedy: "use a single value")
        }
    }

    private static func unknownRemedy(_ name: String, among names: [String]) -> String {
        let nearest = NearestName.find(name.replacing("_", with: "-"), among: names)
        return nearest.map { "try \(FlagTable[$0]?.name ?? $0)" }
            ?? "see docs/reference/settings.md"
    }

    /// Reads a file named by a setting. `name` and `source` describe the file and the setting in
    /// errors.
    static func bytes(
        of path: String, _ name: String = "the configuration file", source: String = "--config-file"
    ) throws(StartupError) -> [UInt8] {
        do throws(FileError) {
            return try FileBytes.read(path, maxBytes: maxFileBytes)
        } catch {
            let reason = error.isTooLarge ? "it is larger than 1 MiB" : error.reason
            throw .settings(
                "cannot read \(name) \(path): \(reason)",
                remedy: "check \(source) and the file's permissions")
        }
    }
}
