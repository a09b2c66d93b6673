import ConfigDocuments
import Configuration
import KVClient

/// A snapshot of the configuration under a prefix. Performs no I/O.
struct StoredConfiguration: Sendable {
    /// How keys that hold configuration files are read.
    struct Expansion: Sendable {
        var selection: LayerSelection = LayerSelection()
        var encoding: TextEncoding?
    }

    /// What the files of one directory supply.
    private struct Directory: Sendable {
        let layers: [(file: String, document: StoredDocument)]
        let resolved: DocumentLayers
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
    private(set) var entries: [String: StoredValue] = [:]

    private let expansion: Expansion?
    /// The names of the entries that have a format, by their directory.
    private var files: [String: Set<String>] = [:]
    private var directories: [String: Result<Directory, KVConfigurationError>] = [:]
    private var changedDirectories: Set<String> = []

    init(providerName: String, prefix: String, secrets: SecretNames, expansion: Expansion? = nil) {
        self.expansion = expansion
        self.providerName = providerName
        self.prefix = prefix
        self.secrets = secrets
    }

    /// The selected profiles that no file mentions, which suggests a typo.
    var unknownProfiles: [String] {
        expansion?.selection.profiles.filter { profile in
            !directories.values.contains {
                (try? $0.get())?.resolved.knownProfiles.contains(profile) ?? true
            }
        } ?? []
    }

    // MARK: - Updates

    /// Replaces all entries.
    mutating func replace(with pairs: [(key: String, value: [UInt8])]) -> UpdateResult {
        let before = entries
        changedDirectories = Set(files.keys)
        (entries, files) = ([:], [:])
        var taken = UpdateResult()
        for (key, value) in pairs {
            guard let name = name(of: key) else { continue }
            put(value, under: name, replacing: before[name], &taken)
        }
        taken.hasChanges = entries != before
        resolveChangedDirectories(&taken)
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
            } else if let removed = entries.removeValue(forKey: name) {
                files[Self.directory(of: name)]?.remove(name)
                if removed.format != nil { changedDirectories.insert(Self.directory(of: name)) }
                taken.hasChanges = true
            }
        }
        resolveChangedDirectories(&taken)
        return taken
    }

    private mutating func put(
        _ value: [UInt8], under name: String, replacing before: StoredValue?,
        _ taken: inout UpdateResult
    ) {
        let entry = StoredValue(
            value, fileName: Self.fileName(of: name), expansion: expansion, replacing: before)
        if entry.format != nil {
            files[Self.directory(of: name), default: []].insert(name)
            changedDirectories.insert(Self.directory(of: name))
        }
        entries[name] = entry
        guard entry != before else { return }
        taken.hasChanges = true
        guard let error = entry.parseError else { return }
        taken.documentErrors.append(
            KVConfigurationError(
                place: prefix + name, cause: "\(error); the previous version stays in use"))
    }

    /// Files that do not fit together are treated like an invalid document: the previous settings
    /// stay in use.
    private mutating func resolveChangedDirectories(_ taken: inout UpdateResult) {
        for directory in changedDirectories.sorted() {
            do throws(KVConfigurationError) {
                directories[directory] = .success(try resolve(files[directory] ?? []))
            } catch {
                if case .success(let previous)? = directories[directory], !previous.layers.isEmpty {
                    taken.documentErrors.append(error)
                } else {
                    directories[directory] = .failure(error)
                }
            }
        }
        changedDirectories = []
    }

    private func resolve(_ names: Set<String>) throws(KVConfigurationError) -> Directory {
        let paths = Dictionary(names.map { (Self.fileName(of: $0), $0) }) { first, _ in first }
        let resolved = try DocumentLayers(
            files: paths.keys.sorted(), selection: expansion?.selection ?? LayerSelection()
        ) { (file) throws(KVConfigurationError) in
            let name: String = paths[file, default: file]
            switch entries[name]?.reading {
            case .file(let sections): return sections
            case .broken(let reason): throw invalidDocument(name, reason)
            case .plain, .document, nil: return []
            }
        } invalid: { file, error in
            invalidDocument(paths[file, default: file], "\(error)")
        }
        return Directory(
            layers: resolved.layers.compactMap { layer in
                StoredDocument(layer.settings).map { (paths[layer.file, default: layer.file], $0) }
            }, resolved: resolved)
    }

    /// The key without the prefix.
    private func name(of key: String) -> String? {
        key.hasPrefix(prefix) ? String(key.dropFirst(prefix.count)) : nil
    }

    private static func directory(of name: String) -> String {
        String(name[..<(name.lastIndex(of: "/") ?? name.startIndex)])
    }

    private static func fileName(of name: String) -> String {
        String(name.split(separator: "/", omittingEmptySubsequences: false).last ?? "")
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
            if let found = try find(name, from: count, in: above) { return found }
            if let found = try find(name, from: count, inFilesOf: above) { return found }
        }
        return nil
    }

    /// Unrelated files of one directory have no precedence over each other, so they must agree.
    private func find(_ name: [String], from count: Int, inFilesOf directory: String)
        throws(KVConfigurationError) -> FoundValue?
    {
        var first: FoundValue?
        for (file, document) in try directories[directory]?.get().layers ?? [] {
            guard let found = find(name, from: count, in: document, of: file) else { continue }
            if let first, first.document != found.document {
                throw KVConfigurationError(
                    place: first.place,
                    cause: "\(prefix)\(file) sets a different value; remove one of them, or "
                        + "order them with Options.layers")
            }
            first = first ?? found
        }
        return first
    }

    /// Looks for the components from `count` on in an entry that is not a file.
    private func find(_ name: [String], from count: Int, in entryName: String)
        throws(KVConfigurationError) -> FoundValue?
    {
        guard let entry = entries[entryName], entry.format == nil else { return nil }
        switch entry.reading {
        case .plain, .file: return nil
        case .broken(let reason): throw invalidDocument(entryName, reason)
        case .document(let document): return find(name, from: count, in: document, of: entryName)
        }
    }

    private func find(
        _ name: [String], from count: Int, in document: StoredDocument, of entryName: String
    ) -> FoundValue? {
        let rest = name.dropFirst(count)
        let format: DocumentFormat = entries[entryName]?.format ?? .yaml
        guard let part = document.find(rest, in: format) else { return nil }
        if case .map = part { return nil }
        let isSecretVariable =
            format == .env
            && secrets.cover(
                variable: StoredDocument.variable(rest), in: Self.directory(of: entryName))
        return FoundValue(
            place: "\(rest.joined(separator: ".")) in \(prefix)\(entryName)",
            isSecret: secrets.cover(name.joined(separator: ".")) || isSecretVariable
                || secrets.cover(entryName),
            bytes: nil, document: part)
    }

    private func invalidDocument(_ name: String, _ reason: String) -> KVConfigurationError {
        KVConfigurationError(place: prefix + name, cause: "invalid document: \(reason)")
    }

    private func found(_ entry: StoredValue, _ name: String) -> FoundValue {
        let isSecret =
            secrets.cover(name)
            || entry.reading != .plain && secrets.reachBelow(scope(of: entry, name))
        var document: StoredDocument?
        if case .document(let read) = entry.reading { document = read }
        return FoundValue(
            place: prefix + name, isSecret: isSecret, bytes: entry.value, document: document)
    }

    /// The path that a document's settings are relative to.
    private func scope(of entry: StoredValue, _ name: String) -> String {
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
            let text: String? =
                switch entry.lastValid?.reading {
                case .document(let document): document.json(without: secrets, at: scope)?.text
                case .file(let sections):
                    entry.format.map {
                        secrets.redact(documents(of: name, sections, $0), $0, in: scope)
                    }
                case .plain, .broken, nil: nil
                }
            return text.map { (prefix + name, Array($0.utf8)) }
        }
    }
}

extension StoredConfiguration {
    /// What the cache must keep of a file. The references of a `.env` file are replaced, because
    /// they may lead to a secret that the cache omits.
    fileprivate func documents(
        of name: String, _ sections: [DocumentSection], _ format: DocumentFormat
    ) -> [DocumentNode] {
        guard format == .env else { return sections.map(\.content) }
        let layers = (try? directories[Self.directory(of: name)]?.get())?.resolved.layers ?? []
        return layers.filter { $0.file == Self.fileName(of: name) }.map(\.settings)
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
