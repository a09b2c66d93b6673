import ClientCommand
import ConfigDocuments
import Settings

/// The entries of a file that `kvctl watch --expand` writes: plain keys, and the settings of the
/// keys that hold documents.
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

        var origin: String {
            let key = String(rawBytes: key)
            return setting.map { "\(key), line \($0.line) (\($0.name))" } ?? key
        }
    }

    private let format: SyncedFile.Format
    private var entries: [Entry] = []
    /// Indexes into `entries`, by variable name or, for JSON, by path.
    private var positions: [[UInt8]: Int] = [:]

    init(_ format: SyncedFile.Format) { self.format = format }

    var pairs: [(name: [UInt8], value: [UInt8])] { entries.map { ($0.name, $0.value) } }

    /// Adds the settings of a document, each with `directory` before its name. Add all documents
    /// before the plain keys.
    mutating func add(
        document value: [UInt8], _ documentFormat: DocumentFormat, key: [UInt8], directory: [UInt8]
    ) throws(CommandFailure) {
        let settings: [DocumentSetting]
        do throws(DocumentError) {
            settings = try DocumentReader.read(value, as: documentFormat).settings()
        } catch {
            throw CommandFailure("\(String(rawBytes: key)), \(error)")
        }
        for setting in settings {
            let name = directory + setting.name.utf8
            try add(
                Entry(
                    name: name, value: Array(setting.value.utf8), path: Self.path(name),
                    format: documentFormat, key: key, setting: setting),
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
        var identity = Array(entry.path.joined(separator: [UInt8(ascii: ".")]))
        switch format {
        case .json:
            guard String(validating: entry.name, as: UTF8.self) != nil else {
                throw CommandFailure("\(entry.origin): the name is not UTF-8; rename it")
            }
        case .variables:
            entry.name = try Self.variable(for: entry, directoryBytes: directoryBytes)
            identity = entry.name
        }
        guard let position = positions[identity] else {
            positions[identity] = entries.count
            return entries.append(entry)
        }
        let other = entries[position]
        let isSameSetting = other.path == entry.path || other.format == .env || entry.format == .env
        guard isSameSetting, other.format != nil, entry.format == nil || entry.value == other.value
        else {
            throw CommandFailure(
                "\(other.origin) and \(entry.origin) both set \(String(rawBytes: entry.name)); "
                    + "rename or remove one of them")
        }
        entry.name = other.name
        entries[position] = entry
    }

    /// `servers[0].host` is `SERVERS_0_HOST`. A `.env` file's names keep their case.
    private static func variable(for entry: Entry, directoryBytes: Int) throws(CommandFailure)
        -> [UInt8]
    {
        var name = SyncedFile.variable(entry.name.filter { $0 != UInt8(ascii: "]") })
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

    private static func path(_ name: [UInt8]) -> [ArraySlice<UInt8>] {
        name.split(whereSeparator: "/.[]".utf8.contains)
    }
}
