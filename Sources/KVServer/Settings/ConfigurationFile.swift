import FileAccess
import Settings

/// The file that `--config-file` names: etcd's, with a setting under each flag's name.
enum ConfigurationFile {
    /// Far more than all settings take.
    private static let largestByteCount = 1 << 20

    /// etcd's groups of settings: what stands before a key's name in its flag, and keys that have
    /// another name there.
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

    /// Keys for which etcd reads 0 as its default. Generated files spell out such zero values.
    private static let zeroMeansDefault: Set<String> = [
        "auth-token-ttl", "bcrypt-cost", "self-signed-cert-validity",
        "warning-unary-request-duration", "watch-progress-notify-interval",
    ]

    /// Reads the settings of a file.
    static func read(_ path: String) throws(StartupError) -> GivenSettings {
        try settings(in: try bytes(of: path), called: path)
    }

    static func settings(in bytes: [UInt8], called path: String) throws(StartupError)
        -> GivenSettings
    {
        let document: YAMLDocument
        do {
            document = try YAMLDocument(bytes)
        } catch {
            let place = error.line.map { "\(path):\($0)" } ?? path
            throw .settings("\(place): \(error.cause)", remedy: error.remedy)
        }
        var settings = GivenSettings()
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
                        "\(path):\(entry.line): \(entry.key) has a value of its own",
                        remedy: "write its settings below it, indented")
                }
                continue
            }
            guard let group = groups[name] else {
                throw .settings(
                    "\(path):\(entry.line): \(entry.key) is no group of settings",
                    remedy: FlagTable[name] == nil
                        ? unknownRemedy(name, among: Array(groups.keys))
                        : "write one value behind it")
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
        into settings: inout GivenSettings
    ) throws(StartupError) {
        let place = "\(path):\(entry.line)"
        guard let flag = FlagTable[name] else {
            throw .settings(
                "\(place): there is no setting \(entry.key)",
                remedy: unknownRemedy(name, among: FlagTable.names + groups.keys.sorted()))
        }
        guard flag.name != FlagTable.configFile else {
            throw .settings("\(place): a file can't name another one", remedy: "remove the line")
        }
        let source = "\(place): \(entry.key)"
        if let earlier = settings.values[flag.name] {
            throw .settings(
                "\(source) means the same as \(earlier.source)", remedy: "remove one of them")
        }
        switch entry.value {
        case .empty: break
        case .text("0") where zeroMeansDefault.contains(flag.name): break
        case .text(let text):
            // A bare number is a count of nanoseconds there, as it is for etcd.
            let isBare = flag.kind == .duration && GoNumber.integer(text) != nil
            try settings.give(flag, isBare ? text + "ns" : text, source: source)
        case .list(let values):
            guard flag.kind == .list else {
                throw .settings("\(source) is a list", remedy: "write one value")
            }
            try settings.give(flag, elements: values, source: source)
        case .mapping:
            throw .settings("\(source) has settings below it", remedy: "write one value")
        }
    }

    private static func unknownRemedy(_ name: String, among names: [String]) -> String {
        let nearest = NearestName.find(name.replacing("_", with: "-"), among: names)
        return nearest.map { "is it \($0)?" } ?? "docs/reference/settings.md lists them all"
    }

    /// A file that a setting names.
    static func bytes(
        of path: String, _ name: String = "the configuration file", source: String = "--config-file"
    ) throws(StartupError) -> [UInt8] {
        do throws(FileError) {
            return try FileBytes.read(path, maxBytes: largestByteCount)
        } catch {
            let reason = error.isTooLarge ? "it is larger than 1 MiB" : error.reason
            throw .settings(
                "\(name) \(path) can't be read: \(reason)",
                remedy: "check \(source) and the file's permissions")
        }
    }
}
