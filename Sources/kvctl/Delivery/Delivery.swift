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

    /// Linux's limit on `NAME=value`, with the zero byte at its end.
    private static let maxVariableBytes: Int = 128 << 10
    /// A key such as `path` rarely means to replace one of these.
    private static let systemVariables: Set<[UInt8]> = Set(
        ["HOME", "LD_LIBRARY_PATH", "LD_PRELOAD", "PATH", "SHELL"].map { Array($0.utf8) })

    let selection: KeySelection
    private let expansion: SettingsReader.Expansion?
    private let setsEnvironment: Bool
    private var files: [SyncedFile]
    private var directory: SyncedDirectory?
    /// The warnings about the last values, so that each is printed only once.
    private(set) var warnings: Set<String> = []
    /// The keys of the last values that nothing reads: excluded ones, and the files of inactive
    /// profiles.
    private(set) var ignoredKeys: Set<Data> = []

    init(
        _ options: DeliveryOptions, optionalPrefixes: [[UInt8]] = [], setsEnvironment: Bool = false
    ) {
        selection = KeySelection(
            exclusions: options.exclude, optionalPrefixes: Set(optionalPrefixes),
            allowsEmpty: options.allowEmpty)
        expansion = options.expansion
        self.setsEnvironment = setsEnvironment
        files = [(options.env, SettingList.Format.variables), (options.json, .json)].compactMap {
            path, format in path.map { SyncedFile($0, format) }
        }
        directory = options.dir.map(SyncedDirectory.init)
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

    private mutating func renderSilently(_ stored: [PrefixValues]) throws(CommandFailure) -> Content
    {
        let prefixes: [PrefixValues] = try selection.apply(to: stored)
        var readers: [SettingList.Format: SettingsReader] = [:]
        var formats: Set<SettingList.Format> = Set(
            files.map(\.format) + (setsEnvironment ? [.variables] : []))
        // A broken document is invalid even if only the directory delivers it.
        if formats.isEmpty, expansion != nil { formats = [.json] }
        for format in formats {
            readers[format] = try SettingsReader(prefixes, as: format, expansion: expansion)
        }
        try Self.checkSystemVariables(readers[.variables]?.list.settings ?? [], prefixes)
        var content = Content()
        var found: [String] = readers.values.flatMap(\.warnings)
        var outputs: [(name: String, omissions: [Omission])] = []
        if setsEnvironment, let reader = readers[.variables] {
            var omissions: [Omission] = reader.omissions
            content.environment = Self.environment(reader.environment, omissions: &omissions)
            outputs.append(("the environment", omissions))
        }
        for file in files {
            guard let reader = readers[file.format] else { continue }
            let (bytes, omissions, notes) = file.content(of: reader.list)
            content.files.append(bytes)
            outputs.append((file.path, reader.omissions + omissions))
            found += notes.map { "\(file.path): \($0)" }
        }
        if let directory {
            var omissions: [Omission] = []
            content.directory = SyncedDirectory.files(for: prefixes, omissions: &omissions)
            outputs.append((directory.path, omissions))
        }
        try Omission.check(outputs.map(\.omissions), of: prefixes)
        for (name, omissions) in outputs {
            found += omissions.map {
                "\(name) lacks \(String(rawBytes: $0.key).shellQuoted), because \($0.reason)"
            }
        }
        warnings = Set(found)
        let inactive: [String] = readers.values.flatMap(\.files).filter { !$0.isApplied }.map(\.key)
        ignoredKeys = directory == nil ? Set(inactive.map { Data($0.rawBytes) }) : []
        for (all, selected) in zip(stored, prefixes) where all.values.count != selected.values.count
        {
            // Prefixes can overlap, and another one may deliver the key.
            let excluded: [[UInt8]] = all.values.keys.filter { key in
                prefixes.allSatisfy { $0.values[key] == nil }
            }
            ignoredKeys.formUnion(excluded.map { Data($0) })
        }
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

    /// Ends a change of the files. Call it before the program is told of that change.
    func removeReplacedFiles() async throws(CommandFailure) {
        try await directory?.removeReplacedVersions()
    }

    /// Whether this or an earlier run has left values on the disk.
    var hasFiles: Bool {
        directory?.hasFiles == true || files.contains { $0.existingContent?.isEmpty == false }
    }

    /// The content on the disk, with `other` for what is not there.
    func existing(or other: Content) -> Content {
        var content: Content = other
        content.directory = directory?.existingFiles ?? other.directory
        content.files = zip(files, other.files).map { $0.existingContent ?? $1 }
        return content
    }

    /// Stages the directory, or else the first file.
    func stage(_ content: Content) throws(CommandFailure) -> StagedCopy {
        do throws(StagedCopy.Failure) {
            if let copy = try directory?.stage(content.directory) { return copy }
            return try StagedCopy(of: files[0].path, content: content.files[0])
        } catch {
            throw CommandFailure("\(error)")
        }
    }

    private static func checkSystemVariables(
        _ settings: [SettingList.Setting], _ prefixes: [PrefixValues]
    ) throws(CommandFailure) {
        guard let setting = settings.first(where: { systemVariables.contains($0.name) }) else {
            return
        }
        throw Omission(
            key: setting.key,
            reason: "it would replace the program's \(String(rawBytes: setting.name))",
            remedy: "rename the setting"
        ).failure(in: prefixes)
    }

    private static func environment(_ list: SettingList, omissions: inout [Omission])
        -> [[UInt8]: [UInt8]]
    {
        var environment: [[UInt8]: [UInt8]] = [:]
        for setting in list.settings {
            let value: [UInt8] = EnvironmentFile.value(setting.value)
            let obstacle: String? =
                if setting.name.count + value.count + 2 > maxVariableBytes {
                    "would exceed the limit of 128 KiB"
                } else if setting.name.contains(where: "=\0".utf8.contains) {
                    "has an invalid name"
                } else {
                    nil
                }
            guard let obstacle else {
                environment[setting.name] = value
                continue
            }
            let name: String = String(rawBytes: setting.name).shellQuoted
            omissions.append(Omission(key: setting.key, reason: "the variable \(name) \(obstacle)"))
        }
        return environment
    }
}
