import ClientCommand
import ConfigDocuments
import FoundationEssentials
import JSONCoding
import KVClient
import Settings

/// A file that mirrors a key range, for programs that read their configuration from a file.
struct SyncedFile {
    enum Format: Sendable {
        /// `NAME=VALUE` lines, which shells, systemd and Docker read.
        case variables
        /// One object with a string for each key.
        case json
    }

    /// The settings of `--expand`.
    struct Expansion: Sendable {
        /// The watched key itself. Its settings go to the top level, whatever its name.
        let watchedKey: [UInt8]
        /// The format of keys without a known file extension.
        let defaultFormat: DocumentFormat?
    }

    /// The file's bytes, and warnings about omitted keys.
    typealias Content = (bytes: [UInt8], complaints: Set<String>)

    private typealias Pair = (name: [UInt8], value: [UInt8])

    let path: String
    private let expansion: Expansion?
    private let format: Format
    /// The common prefix of the keys, which their names in the file omit.
    private let prefix: [UInt8]
    private var values: [[UInt8]: [UInt8]] = [:]
    private var written: [UInt8]?
    /// The warnings of the last write, so that each is printed only once.
    private var warnings: Set<String> = []

    init(_ path: String, _ format: Format, prefix: [UInt8], expansion: Expansion? = nil) {
        self.path = path
        self.format = format
        self.prefix = prefix
        self.expansion = expansion
    }

    var isWritten: Bool { written != nil }

    /// Applies watch events.
    mutating func apply(_ events: [Etcd.Event]) {
        for event in events {
            values[[UInt8](event.kv.key)] = event.type == .put ? [UInt8](event.kv.value) : nil
        }
    }

    /// Replaces the file atomically, unless its content is unchanged.
    mutating func write(_ content: Content) throws(CommandFailure) {
        for complaint in content.complaints.subtracting(warnings).sorted() {
            Output.printError("\(path): \(complaint)")
        }
        warnings = content.complaints
        guard content.bytes != written else { return }
        try FileIO.output(content.bytes, to: path)
        written = content.bytes
    }

    /// Renders the file. This fails only with `--expand`, for an invalid document or colliding
    /// names.
    func content() throws(CommandFailure) -> Content {
        var complaints: Set<String> = []
        var neighbors = NeighborKeys(of: prefix)
        var keys: [[UInt8]] = []
        for key in values.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            neighbors.consider(key)
            if documentFormat(of: key) == nil, let reason = obstacle(for: key) {
                complaints.insert("\(String(rawBytes: key)) is omitted, because \(reason)")
            } else {
                keys.append(key)
            }
        }
        if let warning = neighbors.warning {
            complaints.insert("warning: \(warning); end it with a slash to watch one directory")
        }
        let pairs = expansion == nil ? plainPairs(keys, &complaints) : try expandedPairs(keys)
        return (format == .json ? Self.json(pairs) : Self.variables(pairs), complaints)
    }

    /// Why the format cannot represent a key; nil if it can.
    private func obstacle(for key: [UInt8]) -> String? {
        let value = values[key] ?? []
        switch format {
        case .variables: return value.contains(0) ? "a variable cannot hold a zero byte" : nil
        case .json:
            let isText = [name(of: key), value].allSatisfy {
                String(validating: $0, as: UTF8.self) != nil
            }
            return isText ? nil : "it is not UTF-8"
        }
    }

    private func plainPairs(_ keys: [[UInt8]], _ complaints: inout Set<String>) -> [Pair] {
        guard format == .variables else { return keys.map { (name(of: $0), values[$0] ?? []) } }
        var owners: [[UInt8]: [UInt8]] = [:]
        return keys.compactMap { key in
            let name = Self.variable(name(of: key))
            if let other = owners[name] {
                complaints.insert(
                    "\(String(rawBytes: key)) is omitted, because \(String(rawBytes: other)) already "
                        + "maps to \(String(rawBytes: name))")
                return nil
            }
            owners[name] = key
            return (name, values[key] ?? [])
        }
    }

    private func documentFormat(of key: [UInt8]) -> DocumentFormat? {
        expansion.flatMap { DocumentFormat(fileName: key) ?? $0.defaultFormat }
    }

    private func expandedPairs(_ keys: [[UInt8]]) throws(CommandFailure) -> [Pair] {
        let slash = UInt8(ascii: "/")
        var settings = ExpandedSettings(format)
        for key in keys {
            guard let documentFormat = documentFormat(of: key) else { continue }
            // A file's settings belong to its directory; those of another key go under its name.
            var directory = name(of: key) + (DocumentFormat(fileName: key) == nil ? [slash] : [])
            directory.removeLast(directory.reversed().prefix { $0 != slash }.count)
            try settings.add(
                document: values[key] ?? [], documentFormat, key: key,
                directory: key == expansion?.watchedKey ? [] : directory)
        }
        for key in keys where documentFormat(of: key) == nil {
            try settings.add(key: key, name: name(of: key), value: values[key] ?? [])
        }
        return settings.pairs
    }

    /// The key without the prefix. For the prefix itself, its last segment.
    private func name(of key: [UInt8]) -> [UInt8] {
        let slash = UInt8(ascii: "/")
        let rest = key.starts(with: prefix) ? key.dropFirst(prefix.count) : key[...]
        let name = rest.drop { $0 == slash }
        return Array(name.isEmpty ? key.split(separator: slash).last ?? [] : name)
    }

    // MARK: - JSON

    private static func json(_ pairs: [Pair]) -> [UInt8] {
        let lines = pairs.map { name, value in
            var line = Array("  ".utf8)
            JSON.appendQuoted(name, to: &line)
            line += Array(": ".utf8)
            JSON.appendQuoted(value, to: &line)
            return line
        }
        guard !lines.isEmpty else { return Array("{}\n".utf8) }
        return Array("{\n".utf8) + lines.joined(separator: Array(",\n".utf8)) + Array("\n}\n".utf8)
    }

    // MARK: - Variables

    private static func variables(_ pairs: [Pair]) -> [UInt8] {
        pairs.flatMap { $0.name + [UInt8(ascii: "=")] + quoted($0.value) + [UInt8(ascii: "\n")] }
    }

    /// `db/max-size` is `DB_MAX_SIZE`.
    static func variable(_ name: [UInt8]) -> [UInt8] {
        let letters = String(decoding: name, as: UTF8.self).uppercased().map { letter in
            letter.isASCII && (letter.isLetter || letter.isNumber) ? letter : "_"
        }
        let isName = letters.first?.isNumber == false
        return Array(((isName ? "" : "_") + String(letters)).utf8)
    }

    /// Quotes a value for shells and systemd. Docker does not interpret quotes, so they are added
    /// only when needed.
    private static func quoted(_ value: [UInt8]) -> [UInt8] {
        // Strip trailing newlines, as a shell's command substitution does.
        let lineEnd = UInt8(ascii: "\n")
        let value = value[..<(value.lastIndex { $0 != lineEnd }.map { $0 + 1 } ?? 0)]
        let plain = Array("_-./:,@%+=".utf8)
        let isPlain = value.allSatisfy { byte in
            let letter = Character(Unicode.Scalar(byte))
            return letter.isASCII && (letter.isLetter || letter.isNumber) || plain.contains(byte)
        }
        guard !isPlain else { return Array(value) }
        let quote = UInt8(ascii: "'")
        guard value.contains(quote) else { return [quote] + value + [quote] }
        let special = Array("\\\"$`".utf8)
        let escaped = value.flatMap { special.contains($0) ? [UInt8(ascii: "\\"), $0] : [$0] }
        return [UInt8(ascii: "\"")] + escaped + [UInt8(ascii: "\"")]
    }
}
