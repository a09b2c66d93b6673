import FoundationEssentials
import KVRollouts
import MartletClientCommand
import MartletFileAccess
import MartletSettings

/// Turns values into the files, the directory and the environment that a program reads.
struct Delivery {
    /// Everything that the program can see of the configuration.
    struct Content: Equatable, Sendable {
        fileprivate var files: [[UInt8]] = []
        fileprivate var directory: SyncedDirectory.Files = [:]
        fileprivate var environment: [[UInt8]: [UInt8]] = [:]

        var variables: [String: String] {
            Dictionary(environment.map { (String(rawBytes: $0), String(rawBytes: $1)) }) { $1 }
        }
    }

    /// New content where the program does not look for it.
    struct StagedCopy {
        let path: String
        let remove: () -> Void
    }

    /// Linux's limit on `NAME=value`, with the zero byte at its end.
    private static let maxVariableBytes: Int = 128 << 10
    /// A key such as `path` rarely means to replace one of these.
    private static let systemVariables: Set<[UInt8]> = Set(
        ["HOME", "LD_LIBRARY_PATH", "LD_PRELOAD", "PATH", "SHELL"].map { Array($0.utf8) })

    private let expansion: SettingsReader.Expansion?
    private let setsEnvironment: Bool
    private var files: [SyncedFile]
    private(set) var directory: SyncedDirectory?
    /// The warnings about the last values, so that each is printed only once.
    private(set) var warnings: Set<String> = []
    /// The keys of the last values that nothing reads, such as the files of inactive profiles.
    private(set) var ignoredKeys: Set<Data> = []
    /// The keys of the last values that none of the outputs can represent.
    private(set) var omittedKeys: Set<Data> = []

    init(_ options: DeliveryOptions, setsEnvironment: Bool = false) {
        expansion = options.expansion
        self.setsEnvironment = setsEnvironment
        files = [(options.env, SettingList.Format.variables), (options.json, .json)].compactMap {
            path, format in path.map { SyncedFile($0, format) }
        }
        directory = options.dir.map(SyncedDirectory.init)
    }

    /// The error that protects a program from a rebuilt cluster, or from a mistyped prefix.
    static func noKeys(under prefixes: [PrefixValues]) -> CommandFailure {
        let names: [String] = prefixes.map { String(rawBytes: $0.prefix).shellQuoted }
        return CommandFailure(
            "no key starts with \(names.joined(separator: " or ")); import the configuration, "
                + "or add --allow-empty")
    }

    /// Computes the content and prints new warnings, without writing anything.
    mutating func render(_ prefixes: [PrefixValues]) throws(CommandFailure) -> Content {
        let known: Set<String> = warnings
        let content: Content = try renderSilently(prefixes)
        for warning in warnings.subtracting(known).sorted() { Output.printError(warning) }
        return content
    }

    /// Compares the contents for variants of these values. Invalid ones always differ.
    func comparison(of prefixes: [PrefixValues]) -> StagedChange.Comparison {
        { [self] one, other in
            var copy: Delivery = self
            let contents: [Content?] = [one, other].map { overrides in
                try? copy.renderSilently(prefixes.map { $0.overridden(by: overrides) })
            }
            return contents[0] == nil || contents[0] != contents[1]
        }
    }

    private mutating func renderSilently(_ prefixes: [PrefixValues]) throws(CommandFailure)
        -> Content
    {
        var content = Content()
        var found: [String] = []
        var readers: [SettingList.Format: SettingsReader] = [:]
        for format in Set(files.map(\.format) + (setsEnvironment ? [.variables] : [])) {
            readers[format] = try SettingsReader(prefixes, as: format, expansion: expansion)
        }
        var omittedByOutput: [Set<Data>] = []
        for file in files {
            guard let reader = readers[file.format] else { continue }
            omittedByOutput.append(reader.omittedKeys)
            let (bytes, notes) = file.content(of: reader.list)
            content.files.append(bytes)
            found += (reader.omissions + notes).map { "\(file.path): \($0)" }
        }
        if setsEnvironment, let reader = readers[.variables] {
            found += reader.omissions
            let variables: SettingList = reader.environment
            content.environment = Self.environment(variables, warnings: &found)
            let oversized: [SettingList.Setting] = variables.settings.filter {
                !Self.fitsVariable($0)
            }
            omittedByOutput.append(
                reader.omittedKeys.union(oversized.map { Data($0.origin.rawBytes) }))
        }
        if directory != nil {
            content.directory = SyncedDirectory.files(for: prefixes, warnings: &found)
            omittedByOutput.append([])
        }
        omittedKeys = omittedByOutput.reduce(omittedByOutput.first ?? []) { $0.intersection($1) }
        warnings = Set(found + readers.values.flatMap(\.warnings))
        let inactive: [String] = readers.values.flatMap(\.files).filter { !$0.isApplied }.map(\.key)
        ignoredKeys = directory == nil ? Set(inactive.map { Data($0.rawBytes) }) : []
        return content
    }

    /// Replaces the directory's files together. A failure changes none of them.
    mutating func writeDirectory(_ content: Content) throws(CommandFailure) {
        try directory?.write(content.directory)
    }

    /// Replaces the files of `--env` and `--json`.
    mutating func writeFiles(_ content: Content) throws(CommandFailure) {
        for index in files.indices { try files[index].write(content.files[index]) }
    }

    /// The content on the disk, with `other` for what is not there.
    func existing(or other: Content) -> Content {
        var content: Content = other
        content.directory = directory?.existingFiles ?? other.directory
        content.files = zip(files, other.files).map {
            (try? FileIO.read(FileDestination.regularFile($0.path))) ?? $1
        }
        return content
    }

    /// Stages the directory, or else the first file.
    mutating func stage(_ content: Content) throws(CommandFailure) -> StagedCopy {
        if let copy = try directory?.stage(content.directory) { return copy }
        return try files[0].stage(content.files[0])
    }

    private static func fitsVariable(_ setting: SettingList.Setting) -> Bool {
        setting.name.count + setting.value.count + 2 <= maxVariableBytes
    }

    private static func environment(_ list: SettingList, warnings: inout [String])
        -> [[UInt8]: [UInt8]]
    {
        var environment: [[UInt8]: [UInt8]] = [:]
        for setting in list.settings {
            guard fitsVariable(setting) else {
                warnings.append(
                    "\(String(rawBytes: setting.name)) is omitted, because a variable is limited "
                        + "to 128 KiB; use --dir, --json or --expand")
                continue
            }
            if systemVariables.contains(setting.name) {
                warnings.append(
                    "warning: a key sets the command's \(String(rawBytes: setting.name))")
            }
            environment[setting.name] = EnvironmentFile.value(setting.value)
        }
        return environment
    }
}
