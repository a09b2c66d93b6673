import ConfigDocuments
import Configuration
import KVClient

/// A snapshot of the configuration under a prefix. Performs no I/O.
struct StoredConfiguration: Sendable {
    /// A key's value.
    struct Entry: Equatable, Sendable {
        /// The result of parsing a value.
        enum Reading: Equatable, Sendable {
            case plain
            case document(StoredDocument)
            /// The value starts like a document but is invalid, for this reason.
            case broken(String)
        }

        let value: [UInt8]
        let reading: Reading
        /// The parse error, if the previous valid document is used in place of this value.
        let parseError: String?
        /// Set if the key holds a file whose settings belong to the key's directory.
        let format: DocumentFormat?
        /// The last valid document under this key, which is the value unless that is broken.
        let lastValid: Document?

        struct Document: Equatable, Sendable {
            let value: [UInt8]
            let content: StoredDocument
        }

        /// - Parameter former: the key's previous entry. If that was a map and the new value is an
        ///   invalid document, the map stays in use, so that a typo does not remove settings.
        init(_ value: [UInt8], format: DocumentFormat?, replacing former: Entry?) {
            (self.value, self.format) = (value, format)
            let replacesMap = if case .document(.map)? = former?.reading { true } else { false }
            do throws(StoredDocument.Fault) {
                let document =
                    if let format { try StoredDocument.read(value, as: format) } else {
                        try StoredDocument.read(value, replacesMap: replacesMap)
                    }
                reading = document.map { .document($0) } ?? .plain
                lastValid = document.map { Document(value: value, content: $0) }
                parseError = nil
            } catch {
                lastValid = former?.lastValid
                if let former, replacesMap {
                    reading = former.reading
                    parseError = error.reason
                } else {
                    reading = .broken(error.reason)
                    parseError = nil
                }
            }
        }
    }

    /// The result of an update.
    struct UpdateResult {
        var hasChanges = false
        /// The errors of documents that were valid before this update.
        var documentErrors: [KVConfigurationError] = []
    }

    let providerName: String
    let prefix: String
    let secrets: SecretNames
    /// Indexed by key, without the prefix.
    private(set) var entries: [String: Entry] = [:]

    private let expandsDocuments: Bool
    /// The names of the entries that have a format, by their directory.
    private var files: [String: Set<String>] = [:]

    init(providerName: String, prefix: String, secrets: SecretNames, expandsDocuments: Bool = false)
    {
        self.expandsDocuments = expandsDocuments
        self.providerName = providerName
        self.prefix = prefix
        self.secrets = secrets
    }

    // MARK: - Updates

    /// Replaces all entries.
    mutating func replace(with pairs: [(key: String, value: [UInt8])]) -> UpdateResult {
        let before = entries
        (entries, files) = ([:], [:])
        var taken = UpdateResult()
        for (key, value) in pairs {
            guard let name = name(of: key) else { continue }
            put(value, under: name, replacing: before[name], &taken)
        }
        taken.hasChanges = entries != before
        return taken
    }

    mutating func replace(with pairs: [Etcd.KeyValue]) -> UpdateResult {
        replace(with: pairs.map { ($0.keyText, Array($0.value)) })
    }

    /// Applies watch events.
    mutating func apply(_ events: [Etcd.Event]) -> UpdateResult {
        var taken = UpdateResult()
        for event in events {
            guard let name = name(of: event.kv.keyText) else { continue }
            if event.type == .put {
                put(Array(event.kv.value), under: name, replacing: entries[name], &taken)
            } else if entries.removeValue(forKey: name) != nil {
                files[Self.directory(of: name)]?.remove(name)
                taken.hasChanges = true
            }
        }
        return taken
    }

    private mutating func put(
        _ value: [UInt8], under name: String, replacing before: Entry?, _ taken: inout UpdateResult
    ) {
        let format = expandsDocuments ? DocumentFormat(fileName: name.utf8) : nil
        if format != nil { files[Self.directory(of: name), default: []].insert(name) }
        let entry = Entry(value, format: format, replacing: before)
        entries[name] = entry
        guard entry != before else { return }
        taken.hasChanges = true
        guard let error = entry.parseError else { return }
        taken.documentErrors.append(
            KVConfigurationError(
                place: prefix + name, cause: "\(error); the previous version stays in use"))
    }

    /// The key without the prefix.
    private func name(of key: String) -> String? {
        key.hasPrefix(prefix) ? String(key.dropFirst(prefix.count)) : nil
    }

    private static func directory(of name: String) -> String {
        String(name[..<(name.lastIndex(of: "/") ?? name.startIndex)])
    }

    // MARK: - Lookup

    /// The store key for a setting's name.
    func key(of name: some Sequence<String>) -> String { prefix + name.joined(separator: "/") }

    /// Finds a setting. The longest key takes precedence over documents at its ancestors.
    private func find(_ name: [String]) throws(KVConfigurationError) -> FoundValue? {
        for count in stride(from: name.count, through: 0, by: -1) {
            let above = name.prefix(count).joined(separator: "/")
            guard count < name.count else {
                if let entry = entries[above] { return found(entry, above) }
                continue
            }
            if entries[above]?.format == nil, let found = try find(name, from: count, in: above) {
                return found
            }
            if let found = try find(name, from: count, inFilesOf: above) { return found }
        }
        return nil
    }

    /// Files of one directory have no precedence over each other, so they must agree.
    private func find(_ name: [String], from count: Int, inFilesOf directory: String)
        throws(KVConfigurationError) -> FoundValue?
    {
        var first: FoundValue?
        for file in files[directory]?.sorted() ?? [] {
            guard let found = try find(name, from: count, in: file) else { continue }
            if let first, first.document != found.document {
                throw KVConfigurationError(
                    place: first.place,
                    cause: "\(prefix)\(file) sets a different value; remove one of them")
            }
            first = first ?? found
        }
        return first
    }

    /// Looks for the components from `count` on in the document of an entry.
    private func find(_ name: [String], from count: Int, in entryName: String)
        throws(KVConfigurationError) -> FoundValue?
    {
        guard let entry = entries[entryName] else { return nil }
        switch entry.reading {
        case .plain: return nil
        case .broken(let reason):
            throw KVConfigurationError(
                place: prefix + entryName, cause: "invalid document: \(reason)")
        case .document(let document):
            let rest = name.dropFirst(count)
            guard let part = document.find(rest, in: entry.format ?? .yaml) else { return nil }
            if case .map = part { return nil }
            let isSecretVariable =
                entry.format == .env
                && secrets.cover(
                    variable: StoredDocument.variable(rest), in: Self.directory(of: entryName))
            return FoundValue(
                place: "\(rest.joined(separator: ".")) in \(prefix)\(entryName)",
                isSecret: secrets.cover(name.joined(separator: ".")) || isSecretVariable
                    || secrets.cover(entryName),
                bytes: nil, document: part)
        }
    }

    private func found(_ entry: Entry, _ name: String) -> FoundValue {
        let isSecret =
            secrets.cover(name)
            || entry.reading != .plain && secrets.reachBelow(scope(of: entry, name))
        var document: StoredDocument?
        if case .document(let read) = entry.reading { document = read }
        return FoundValue(
            place: prefix + name, isSecret: isSecret, bytes: entry.value, document: document)
    }

    /// The path that a document's settings are relative to.
    private func scope(of entry: Entry, _ name: String) -> String {
        entry.format == nil ? name : Self.directory(of: name)
    }

    // MARK: - Cache file contents

    /// All pairs, sorted by key. Without `withSecrets`, secret keys and the secret parts of
    /// documents are omitted. An invalid document is replaced by its last valid version.
    func pairs(withSecrets: Bool) -> [(key: String, value: [UInt8])] {
        entries.sorted { $0.key < $1.key }.compactMap { name, entry in
            let value = entry.lastValid?.value ?? entry.value
            guard !withSecrets else { return (prefix + name, value) }
            guard !secrets.cover(name) else { return nil }
            let scope = scope(of: entry, name)
            guard secrets.reachBelow(scope), entry.reading != .plain else {
                return (prefix + name, value)
            }
            // Without a valid version the secret parts cannot be identified, so omit the whole
            // document.
            let text = entry.lastValid?.content.text(
                without: secrets, at: scope, format: entry.format)
            return text.map { (prefix + name, Array($0.utf8)) }
        }
    }
}

extension StoredConfiguration: ConfigSnapshot {
    func value(forKey key: AbsoluteConfigKey, type: ConfigType) throws -> LookupResult {
        try lookUp(key, type).get()
    }

    /// Like `value(forKey:type:)`, but returns an equatable result.
    func lookUp(
        _ key: AbsoluteConfigKey, _ type: ConfigType
    ) -> Result<LookupResult, KVConfigurationError> {
        Result { () throws(KVConfigurationError) in
            let found = try find(key.components)
            var value: ConfigValue?
            if let found {
                value = ConfigValue(try found.content(as: type), isSecret: found.isSecret)
            }
            return LookupResult(encodedKey: self.key(of: key.components), value: value)
        }
    }
}

extension StoredConfiguration: CustomStringConvertible {
    /// Omits the values, because some may be secret.
    var description: String { "\(providerName)[\(entries.count) keys]" }
}
