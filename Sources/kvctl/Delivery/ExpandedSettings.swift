import MartletClientCommand
import MartletConfigDocuments
import MartletSettings

/// The entries that `--expand` makes of one prefix: plain keys, and the settings of the keys that
/// hold documents.
struct ExpandedSettings {
    /// A plain key, or a setting of a document.
    private struct Entry {
        /// The name in the output file.
        var name: [UInt8]
        var value: [UInt8]
        /// The components of the name before it became a variable.
        let path: [ArraySlice<UInt8>]
        /// Nil for a plain key.
        let format: DocumentFormat?
        let key: [UInt8]
        let setting: DocumentSetting?
        var identity: [UInt8] = []
        /// The identity of the list that it is part of.
        var list: [UInt8]?
        var spelling = SettingList.Spelling()
        var fallback: SettingList.Fallback?

        var origin: String {
            let key = String(rawBytes: key)
            return setting.map { "\(key), line \($0.line) (\($0.name))" } ?? key
        }
    }

    private let format: SettingList.Format
    private var entries: [Entry] = []
    /// Indexes into `entries`, by variable name or, for JSON, by path.
    private var positions: [[UInt8]: Int] = [:]
    private var lists: Set<[UInt8]> = []
    private let hasSpringFiles: Bool

    init(_ format: SettingList.Format, hasSpringFiles: Bool) {
        self.format = format
        self.hasSpringFiles = hasSpringFiles
    }

    /// A plain key that has the name of a list replaces that list.
    var list: SettingList {
        let plain: Set<String> = Set(
            entries.filter { $0.format == nil }.flatMap(\.spelling.variables))
        let settings: [SettingList.Setting] = entries.compactMap { entry in
            if entry.format != nil, entry.spelling.isSpring, entry.spelling.isAmong(plain) {
                return nil
            }
            if let position = entry.list.flatMap({ positions[$0] }), entries[position].format == nil
            {
                return nil
            }
            return SettingList.Setting(
                name: entry.name, value: entry.value, identity: entry.identity, list: entry.list,
                key: entry.key, origin: entry.origin, spelling: entry.spelling,
                fallback: entry.fallback)
        }
        return SettingList(settings: settings, lists: lists)
    }

    /// Adds the settings of a document, each with `directory` before its name. Add all documents
    /// before the plain keys.
    mutating func add(
        _ layer: DocumentLayer, _ documentFormat: DocumentFormat, key: [UInt8], directory: [UInt8]
    ) throws(CommandFailure) {
        func listIdentity(_ list: String) -> [UInt8] {
            let name: [UInt8] = directory + list.utf8
            return format == .json ? Self.identity(Self.path(name)) : EnvironmentFile.variable(name)
        }
        lists.formUnion(layer.settings.listNames.map(listIdentity))
        for setting in layer.settings.settings() {
            let name = directory + setting.name.utf8
            let list: String = SettingName.list(containing: setting.name)
            try add(
                Entry(
                    name: name, value: Array(setting.value.utf8), path: Self.path(name),
                    format: documentFormat, key: key, setting: setting,
                    list: list == setting.name ? nil : listIdentity(list),
                    spelling: .init(isSpring: layer.isSpring)),
                directoryBytes: directory.count)
        }
    }

    /// Adds a plain key. It overrides a document's setting of the same name.
    mutating func add(key: [UInt8], name: [UInt8], value: [UInt8]) throws(CommandFailure) {
        try add(
            Entry(
                name: name, value: value, path: Self.path(name), format: nil, key: key, setting: nil
            ),
            directoryBytes: 0)
    }

    private mutating func add(_ entry: Entry, directoryBytes: Int) throws(CommandFailure) {
        var entry = entry
        if hasSpringFiles {
            let name = String(rawBytes: entry.name)
            entry.spelling.variables = SettingName.springVariables(name.replacing("]", with: ""))
            if entry.list != nil {
                entry.spelling.listVariables = SettingName.springVariables(
                    SettingName.list(containing: name))
            }
        }
        switch format {
        case .json:
            guard String(validating: entry.name, as: UTF8.self) != nil else {
                throw CommandFailure("\(entry.origin): the name is not UTF-8; rename it")
            }
            entry.identity = Self.identity(entry.path)
        case .variables:
            entry.name = try Self.variable(for: entry, directoryBytes: directoryBytes)
            entry.identity = entry.name
            if entry.spelling.isSpring { Self.removeSelfReferences(from: &entry) }
        }
        guard let position = positions[entry.identity] else {
            positions[entry.identity] = entries.count
            return entries.append(entry)
        }
        let other = entries[position]
        if entry.fallback != nil, other.fallback == nil { return }
        let replacesFallback: Bool = other.fallback != nil && entry.fallback == nil
        let isSameSetting = other.path == entry.path || other.format == .env || entry.format == .env
        let isCompatible: Bool = entry.format == nil || entry.value == other.value
        let replacesFileSetting: Bool = isSameSetting && other.format != nil && isCompatible
        guard replacesFallback || replacesFileSetting else {
            throw CommandFailure(
                "\(other.origin) and \(entry.origin) both set \(String(rawBytes: entry.name)); "
                    + "rename or remove one of them"
                    + (isSameSetting && entry.format != nil && entry.key != other.key
                        ? ", or order the files with --layer" : ""))
        }
        entry.name = other.name
        entry.list = other.list
        if other.spelling.isSpring { entry.spelling = other.spelling }
        entries[position] = entry
    }

    /// Spring rejects a variable that refers to itself as circular.
    private static func removeSelfReferences(from entry: inout Entry) {
        let variables: [String] = entry.spelling.variables + [String(rawBytes: entry.name)]
        let value: [UInt8]? = SpringPlaceholders.usingDefaults(for: Set(variables), in: entry.value)
        guard value != entry.value else { return }
        entry.fallback = SettingList.Fallback(variables: variables, hasDefault: value != nil)
        entry.value = value ?? []
    }

    /// `servers[0].host` is `SERVERS_0_HOST`. A `.env` file's names keep their case.
    private static func variable(for entry: Entry, directoryBytes: Int) throws(CommandFailure)
        -> [UInt8]
    {
        var name = EnvironmentFile.variable(entry.name.filter { $0 != UInt8(ascii: "]") })
        guard entry.name.allSatisfy({ $0 < 0x80 }),
            name.contains(where: { $0 != UInt8(ascii: "_") })
        else {
            throw CommandFailure(
                "\(entry.origin): the name cannot become an environment variable; use ASCII "
                    + "letters and digits, or write the file with --json")
        }
        guard !entry.value.contains(0) else {
            throw CommandFailure("\(entry.origin): a variable cannot hold a zero byte; remove it")
        }
        if entry.format == .env {
            let own = entry.name.dropFirst(directoryBytes).filter { $0 != UInt8(ascii: "]") }
            for (index, byte) in zip(name.indices.suffix(own.count), own) where 0x61...0x7a ~= byte
            {
                name[index] = byte
            }
        }
        return name
    }

    private static func identity(_ path: [ArraySlice<UInt8>]) -> [UInt8] {
        Array(path.joined(separator: [UInt8(ascii: ".")]))
    }

    private static func path(_ name: [UInt8]) -> [ArraySlice<UInt8>] {
        name.split(whereSeparator: "/.[]".utf8.contains)
    }
}
