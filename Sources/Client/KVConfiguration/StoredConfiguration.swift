import MartletConfigDocuments
import Configuration
import KVClient
import KVRollouts
import MartletTextDecoding

/// A snapshot of the configuration under a prefix. Performs no I/O.
struct StoredConfiguration: Sendable {
    /// How keys that hold configuration files are read.
    struct Expansion: Sendable {
        var selection = LayerSelection()
        var encoding: TextEncoding?
    }

    /// What the files of one directory supply.
    private struct Directory: Sendable {
        let layers: [(file: String, document: StoredDocument)]
        let resolved: [DocumentLayer]
        /// The versions that were resolved, by their path.
        let files: [String: StoredValue]
    }

    /// The result of an update.
    struct UpdateResult {
        var hasChanges = false
        /// The errors that are new with this update.
        var documentErrors: [KVConfigurationError] = []
        /// Changes that were applied, but may be mistakes.
        var warnings: [KVConfigurationError] = []
    }

    let providerName: String
    let prefix: String
    private let declaredSecrets: SecretNames
    /// Includes the copies of the declared secrets.
    private var secrets: SecretNames
    /// Shared by all snapshots.
    private let uses: KeyUses = .init()
    /// The errors at the last update.
    private var knownErrors: [KVConfigurationError] = []
    /// False while the entries come from the cache file.
    private(set) var hasReadStore: Bool = false
    /// Indexed by key, without the prefix.
    private(set) var entries: [ExactText: StoredValue] = [:]

    private let expansion: Expansion?
    /// By their path, which is empty or ends in a slash.
    private var directories: [String: Result<Directory, KVConfigurationError>] = [:]
    /// The directories that keep their previous settings.
    private var outdatedDirectories: Set<String> = []
    /// The errors of the files that apply.
    private var fileErrors: [KVConfigurationError] = []
    /// Why the keys that are no files supply no settings, by key.
    private var valueErrors: [ExactText: KVConfigurationError] = [:]
    /// The directory that each file's settings belong to. For Rails, it is not the file's own.
    private var scopes: [String: String] = [:]
    private var needsResolving: Bool = false
    /// Whether there is a `.env` file, which can refer to any key.
    private var hasDotenv: Bool = false
    /// The selected profiles that no file mentions, which suggests a typo.
    private(set) var unknownProfiles: [String] = []
    /// The keys of files that always apply, but could be profiles of a family beside them.
    private(set) var ambiguousFiles: [String] = []

    init(providerName: String, prefix: String, secrets: SecretNames, expansion: Expansion? = nil) {
        self.expansion = expansion
        self.providerName = providerName
        self.prefix = prefix
        self.secrets = secrets
        declaredSecrets = secrets
    }

    // MARK: - Updates

    /// Replaces all entries with those of the cache file.
    mutating func load(cached: [ProviderCache.Entry]) -> UpdateResult {
        let valid = cached.map(\.pair)
        var newest = valid
        for (index, entry) in cached.enumerated() {
            newest[index].value = entry.newerValue ?? entry.pair.value
        }
        return replace(with: newest, after: [valid])
    }

    /// Replaces all entries with those of the store.
    ///
    /// - Parameter past: earlier states, oldest first, which supply last valid versions.
    mutating func load(_ pairs: [StoredPair], after past: [[StoredPair]] = []) -> UpdateResult {
        hasReadStore = true
        return replace(with: pairs, after: past)
    }

    /// Replaces all entries, as if each key had been edited.
    mutating func replace(with pairs: [(key: String, value: [UInt8])]) -> UpdateResult {
        load(pairs.map { StoredPair(key: $0.key, value: $0.value) })
    }

    /// Replaces all entries with the result of a single read.
    ///
    /// - Parameter mayBeStaged: a staged value has the revisions of the rollout's key, so a new
    ///   create revision does not show that its key was recreated.
    mutating func load(fetched pairs: [Etcd.KeyValue], mayBeStaged: Bool) {
        if mayBeStaged {
            _ = replace(with: pairs.map { (String(untrusted: $0.key), Array($0.value)) })
        } else {
            _ = load(pairs.map { StoredPair($0) })
        }
    }

    private mutating func replace(with pairs: [StoredPair], after past: [[StoredPair]])
        -> UpdateResult
    {
        let original = entries
        var taken = UpdateResult()
        for state in past + [pairs] {
            removeRecreated(state)
            let before = exchange(&entries, with: [:])
            valueErrors = [:]
            needsResolving = true
            taken = UpdateResult()
            for pair in state {
                guard let name = name(of: pair.key) else { continue }
                put(pair, under: name, replacing: before[name.exact], &taken)
            }
            resolve()
        }
        taken.hasChanges = entries != original
        taken.documentErrors = takeNewErrors()
        return taken
    }

    /// Applies watch events.
    mutating func apply(_ events: [Etcd.Event], staged: StagedKeys = StagedKeys()) -> UpdateResult {
        var taken = UpdateResult()
        let changes = events.map {
            (isPut: $0.type == .put, pair: StoredPair($0.kv, staged: staged))
        }
        removeRecreated(changes.filter(\.isPut).map(\.pair))
        for (isPut, pair) in changes {
            guard let name = name(of: pair.key) else { continue }
            if isPut {
                put(pair, under: name, replacing: entries[name.exact], &taken)
            } else if remove(name) {
                taken.hasChanges = true
            }
        }
        resolve()
        taken.documentErrors = takeNewErrors()
        return taken
    }

    /// Applies the deletions that new create revisions reveal.
    private mutating func removeRecreated(_ pairs: [StoredPair]) {
        var hasRemoved = false
        for pair in pairs {
            guard let name = name(of: pair.key), let known = entries[name.exact]?.createRevision,
                let created = pair.createRevision, created != known
            else { continue }
            hasRemoved = remove(name)
        }
        if hasRemoved { resolve() }
    }

    /// Returns whether the key existed.
    private mutating func remove(_ name: String) -> Bool {
        guard let removed = entries.removeValue(forKey: name.exact) else { return false }
        valueErrors[name.exact] = nil
        noteChange(of: name, removed)
        return true
    }

    private mutating func put(
        _ pair: StoredPair, under name: String, replacing before: StoredValue?,
        _ taken: inout UpdateResult
    ) {
        let entry = StoredValue(
            pair, fileName: Self.fileName(of: name), expansion: expansion,
            tracesCopies: !declaredSecrets.isEmpty, replacing: before)
        noteChange(of: name, entry)
        entries[name.exact] = entry
        if entry.format == nil { valueErrors[name.exact] = parseError(of: name) }
        guard entry != before else { return }
        taken.hasChanges = true
        if let error = valueErrors[name.exact] {
            let mayBeDocument = entry.reading.holdsSettings || entry.resemblesDocument
            if mayBeDocument, uses[name.exact].isEmpty { taken.warnings.append(error) }
        } else if before?.reading.holdsSettings == true, !entry.reading.holdsSettings {
            let cause =
                "the value no longer holds named settings; if it should, write `name: value`"
            taken.warnings.append(KVConfigurationError(place: prefix + name, cause: cause))
        }
    }

    private func parseError(of name: String) -> KVConfigurationError? {
        guard let entry = entries[name.exact], let reason = entry.parseError else { return nil }
        guard entry.reading.holdsSettings else { return invalidDocument(name, reason) }
        let loss = entry.lastValid?.isRedacted == true ? ", without its secrets" : ""
        return KVConfigurationError(
            place: prefix + name, cause: "\(reason); the previous version stays in use\(loss)")
    }

    private mutating func resolve() {
        resolveFiles()
        traceSecrets()
    }

    private mutating func takeNewErrors() -> [KVConfigurationError] {
        let known = knownErrors
        knownErrors = errors()
        return knownErrors.filter { !known.contains($0) }
    }

    /// Why the stored values are not all in effect. kvctl rejects the same files. Any other key is
    /// text, as it is for kvctl, unless the program reads settings from it.
    ///
    /// An unread key that resembles a document counts only while a rollout changes it, because a
    /// stopped rollout can be retried.
    func errors(staged: StagedKeys = StagedKeys()) -> [KVConfigurationError] {
        let ofDocuments = valueErrors.filter { name, _ in
            guard let entry = entries[name] else { return false }
            let use = uses[name]
            guard !use.isEmpty else {
                return staged.changed.contains(Array((prefix + name.text).utf8))
                    && entry.resemblesDocument
            }
            return entry.reading.holdsSettings ? use.contains(.parts) : use == .parts
        }
        return fileErrors + ofDocuments.sorted { $0.key < $1.key }.map(\.value)
            + misplacedText(staged)
    }

    /// The new staged keys that hold plain text, although the program only looks for settings in them.
    private func misplacedText(_ staged: StagedKeys) -> [KVConfigurationError] {
        let names: [String] = staged.changed.compactMap { name(of: String(untrusted: $0)) }
        return names.sorted().compactMap { name in
            guard let entry = entries[name.exact], entry.reading == .plain, !entry.replacesText,
                uses[name.exact] == .parts
            else { return nil }
            return invalidDocument(name, "expected named settings, such as `port: 80`")
        }
    }

    /// The keys that can hold secrets, and whose values are not in effect.
    var invalidKeysWithSecrets: Set<ExactText> {
        let invalid = entries.filter { name, entry in
            let scope = scope(of: entry, name.text)
            let path = scope.isEmpty ? "" : scope + "/"
            var isUnresolved = outdatedDirectories.contains(path)
            if case .failure? = directories[path] { isUnresolved = true }
            guard entry.parseError != nil || entry.format != nil && isUnresolved else {
                return false
            }
            return secrets.cover(name.text) || secrets.reachBelow(scope)
        }
        return Set(invalid.keys.map { (prefix + $0.text).exact })
    }

    private mutating func noteChange(of name: String, _ entry: StoredValue) {
        if entry.format != nil || hasDotenv || ProfileChoice.list(named: name) != nil {
            needsResolving = true
        }
    }

    /// Files that do not fit together are treated like an invalid document: the previous settings
    /// of their directory stay in use.
    private mutating func resolveFiles() {
        guard needsResolving, let selection = expansion?.selection else { return }
        let resolved: DocumentLayers<KVConfigurationError> = layers(selection)
        let before = directories
        directories = [:]
        outdatedDirectories = []
        needsResolving = false
        hasDotenv = entries.values.contains { $0.format == .env }
        unknownProfiles = selection.profiles.filter { !resolved.knownProfiles.contains($0) }
        let verdicts: [DocumentLayers<KVConfigurationError>.Verdict] = resolved.verdicts
        scopes = Dictionary(verdicts.map { ($0.file.path, String($0.directory.dropLast())) }) { $1 }
        ambiguousFiles = verdicts.filter(\.isAmbiguous).map { prefix + $0.file.path }
        fileErrors = verdicts.filter(\.isApplied).compactMap { parseError(of: $0.file.path) }
        for (path, result) in resolved.directories.sorted(by: { $0.key < $1.key }) {
            switch result {
            case .success(let layers):
                directories[path] = .success(directory(layers))
                if let conflict = LayerConflict(in: layers) {
                    let place = "\(conflict.setting) in \(prefix)\(conflict.firstFile)"
                    fileErrors.append(disagreement(at: place, with: conflict.secondFile))
                }
            case .failure(let error):
                if !fileErrors.contains(error) { fileErrors.append(error) }
                if case .success(let previous)? = before[path], !previous.layers.isEmpty {
                    outdatedDirectories.insert(path)
                    directories[path] = .success(previous)
                } else {
                    directories[path] = .failure(error)
                }
            }
        }
    }

    private func directory(_ layers: [DocumentLayer]) -> Directory {
        var files: [String: StoredValue] = [:]
        for layer in layers { files[layer.file.path] = entries[layer.file.path.exact] }
        return Directory(
            layers: layers.compactMap { layer in
                StoredDocument(layer.settings).map { (layer.file.path, $0) }
            },
            resolved: layers, files: files)
    }

    /// Finds the settings whose values are derived from secrets.
    private mutating func traceSecrets() {
        guard !declaredSecrets.isEmpty else { return }
        // An outdated directory still serves what its earlier files have copied.
        if outdatedDirectories.isEmpty { secrets = declaredSecrets }
        var holders: [String] = []
        var copies: [ValueCopy] = []
        for (name, entry) in entries {
            // A reference can name a whole key.
            if hasDotenv, entry.format == nil, declaredSecrets.reachBelow(name.text) {
                holders.append(name.text)
            }
            guard let document = entry.lastValid else { continue }
            let scope = scope(of: entry, name.text)
            copies += document.copies.map { $0.within(scope) }
            if entry.format == .env, declaredSecrets.cover(name.text),
                case .file(let sections) = document.reading
            {
                holders += sections.flatMap { $0.content.settings() }.map { "\(scope).\($0.name)" }
            }
        }
        secrets.spread(from: holders, along: copies)
    }

    private func layers(_ selection: LayerSelection) -> DocumentLayers<KVConfigurationError> {
        let keys = sortedEntries.filter { $0.value.format == nil }
        return DocumentLayers(
            files: entries.filter { $0.value.format != nil }.map {
                DocumentFile(path: $0.key.text)
            },
            keys: keys.map { (0, $0.key, $0.value.value) }, selection: selection
        ) { (file) throws(KVConfigurationError) in
            switch entries[file.path.exact]?.reading {
            case .file(let sections): return sections
            case .broken(let reason): throw invalidDocument(file.path, reason)
            case .plain, .document, nil: return []
            }
        } invalid: { file, error in
            invalidDocument(file.path, "\(error)")
        }
    }

    /// The key without the prefix.
    private func name(of key: String) -> String? {
        key.suffix(after: prefix)
    }

    private var sortedEntries: [(key: String, value: StoredValue)] {
        entries.sorted { $0.key < $1.key }.map { ($0.key.text, $0.value) }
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
            uses.record(count < name.count ? .parts : .whole, of: above.exact)
            guard count < name.count else {
                if let entry = entries[above.exact] { return found(entry, above) }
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
        let path = directory.isEmpty ? "" : directory + "/"
        guard let resolved = try directories[path]?.get() else { return nil }
        for (file, entry) in resolved.files { try checkRedaction(of: name, in: entry, named: file) }
        var first: FoundValue?
        for (file, document) in resolved.layers {
            guard let found = find(name, from: count, in: document, of: file) else { continue }
            if let first, first.document != found.document {
                throw disagreement(at: first.place, with: file)
            }
            first = first ?? found
        }
        return first
    }

    /// Looks for the components from `count` on in an entry that is not a file.
    private func find(_ name: [String], from count: Int, in entryName: String)
        throws(KVConfigurationError) -> FoundValue?
    {
        guard let entry = entries[entryName.exact], entry.format == nil else { return nil }
        try checkRedaction(of: name, in: entry, named: entryName)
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
        let format: DocumentFormat = entries[entryName.exact]?.format ?? .yaml
        guard let part = document.find(rest, in: format) else { return nil }
        if case .map = part { return nil }
        let isSecretVariable =
            format == .env
            && secrets.cover(
                variable: StoredDocument.variable(rest), in: Self.directory(of: entryName))
        return FoundValue(
            place: "\(rest.joined(separator: ".")) in \(prefix)\(entryName)",
            isSecret: secrets.reachBelow(name.joined(separator: ".")) || isSecretVariable
                || secrets.cover(entryName),
            bytes: nil, document: part)
    }

    /// A secret that the cache file omitted is unknown, not unset: no other layer may supply it.
    private func checkRedaction(of name: [String], in entry: StoredValue, named entryName: String)
        throws(KVConfigurationError)
    {
        guard hasReadStore, entry.lastValid?.isRedacted == true,
            secrets.cover(name.joined(separator: "."))
        else { return }
        throw invalidDocument(
            entryName, "its last valid version is cached without secrets; correct the value")
    }

    private func disagreement(at place: String, with file: String) -> KVConfigurationError {
        KVConfigurationError(
            place: place,
            cause: "\(prefix)\(file) sets a different value; remove one of them, or "
                + "order them with Options.layers")
    }

    private func invalidDocument(_ name: String, _ reason: String) -> KVConfigurationError {
        KVConfigurationError(place: prefix + name, cause: "invalid document: \(reason)")
    }

    private func found(_ entry: StoredValue, _ name: String) -> FoundValue {
        let isSecret = secrets.cover(name) || secrets.reachBelow(scope(of: entry, name))
        return FoundValue(
            place: prefix + name, isSecret: isSecret, bytes: entry.value,
            document: entry.ownDocument)
    }

    /// The path that a document's settings are relative to.
    private func scope(of entry: StoredValue, _ name: String) -> String {
        entry.format == nil ? name : scopes[name] ?? Self.directory(of: name)
    }

    // MARK: - Cache file contents

    /// All pairs, sorted by key. Without `withSecrets`, secret keys and the secret parts of
    /// documents are omitted. An invalid document is replaced by its last valid version.
    func cacheEntries(withSecrets: Bool) -> [ProviderCache.Entry] {
        sortedEntries.compactMap { name, stored in
            guard let entry = versionInUse(of: name, stored) else { return nil }
            guard withSecrets || !secrets.cover(name) else { return nil }
            var pair = StoredPair(
                key: prefix + name, value: entry.lastValid?.value ?? entry.value,
                createRevision: entry.createRevision,
                isRedacted: entry.lastValid?.isRedacted ?? false)
            let scope = scope(of: entry, name)
            guard !withSecrets, secrets.reachBelow(scope) else {
                let mayBeText =
                    entry.format == nil && entry.parseError != nil && entry.reading.holdsSettings
                return .init(
                    pair: pair, isDocument: entry.lastValid != nil,
                    newerValue: mayBeText ? entry.value : nil)
            }
            // Without a valid version the secret parts cannot be identified, so omit the whole
            // value. A plain one may be a document with a typo.
            guard let redacted = text(of: entry, name, without: secrets) else { return nil }
            pair.value = Array(redacted.utf8)
            if redacted != text(of: entry, name, without: SecretNames([])) {
                pair.isRedacted = true
            }
            return .init(pair: pair, isDocument: true)
        }
    }

    /// The last valid version of a document.
    private func text(of entry: StoredValue, _ name: String, without secrets: SecretNames)
        -> String?
    {
        let scope = scope(of: entry, name)
        switch entry.lastValid?.reading {
        case .document(let document): return document.json(without: secrets, at: scope)?.text
        case .file(let sections):
            return entry.format.map {
                secrets.redact(documents(of: name, sections, $0), $0, in: scope)
            }
        case .plain, .broken, nil: return nil
        }
    }
}

extension StoredConfiguration {
    /// Nil for a file that an outdated directory does not use.
    fileprivate func versionInUse(of name: String, _ stored: StoredValue) -> StoredValue? {
        guard let scope = scopes[name] else { return stored }
        let path = scope.isEmpty ? "" : scope + "/"
        guard outdatedDirectories.contains(path) else { return stored }
        return try? directories[path]?.get().files[name]
    }

    /// What the cache must keep of a file. The references of a `.env` file are replaced, because
    /// they may lead to a secret that the cache omits.
    fileprivate func documents(
        of name: String, _ sections: [DocumentSection], _ format: DocumentFormat
    ) -> [DocumentNode] {
        guard format == .env else { return sections.map(\.content) }
        let layers: [DocumentLayer] = directories.values.flatMap { (try? $0.get())?.resolved ?? [] }
        return layers.filter { $0.file.path == name }.map(\.settings)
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
