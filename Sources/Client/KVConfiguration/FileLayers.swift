import MartletConfigDocuments
import MartletTextDecoding

/// The settings that configuration files supply to their directories, after profiles and references.
struct FileLayers: Sendable {
    /// What the files of one directory supply.
    struct Directory: Sendable {
        let layers: [(file: String, document: StoredDocument)]
        let resolved: [DocumentLayer]
        /// The versions that were resolved, by their path.
        let files: [String: StoredValue]
    }

    private let prefix: String
    /// Nil if keys are not read as files.
    private let selection: LayerSelection?
    /// By their path, which is empty or ends in a slash.
    private var directories: [String: Result<Directory, KVConfigurationError>] = [:]
    /// The directories that keep their previous settings.
    private var outdatedDirectories: Set<String> = []
    /// The directory that each file's settings belong to. For Rails, it is not the file's own.
    private var directoryOfFile: [String: String] = [:]
    private var needsResolving: Bool = false
    /// The errors of the files that apply.
    private(set) var errors: [KVConfigurationError] = []
    /// Whether there is a `.env` file, which can refer to any key.
    private(set) var hasDotenv: Bool = false
    /// The selected profiles that no file mentions, which suggests a typo.
    private(set) var unknownProfiles: [String] = []
    /// The keys of files that always apply, but could be profiles of a family beside them.
    private(set) var ambiguousFiles: [String] = []

    init(prefix: String, selection: LayerSelection?) {
        self.prefix = prefix
        self.selection = selection
    }

    // MARK: - Resolution

    mutating func invalidate() { needsResolving = true }

    mutating func noteChange(of name: String, _ entry: StoredValue) {
        if entry.format != nil || hasDotenv || ProfileChoice.list(named: name) != nil {
            invalidate()
        }
    }

    /// Files that do not fit together are treated like an invalid document: the previous settings
    /// of their directory stay in use.
    mutating func resolve(_ entries: [ExactText: StoredValue]) {
        guard needsResolving, let selection else { return }
        let resolved: DocumentLayers<KVConfigurationError> = layers(of: entries, selection)
        let before = exchange(&directories, with: [:])
        outdatedDirectories = []
        needsResolving = false
        hasDotenv = entries.values.contains { $0.format == .env }
        unknownProfiles = selection.profiles.filter { !resolved.knownProfiles.contains($0) }
        let verdicts: [DocumentLayers<KVConfigurationError>.Verdict] = resolved.verdicts
        directoryOfFile = Dictionary(verdicts.map { ($0.file.path, $0.directory) }) { $1 }
        ambiguousFiles = verdicts.filter(\.isAmbiguous).map { prefix + $0.file.path }
        errors = verdicts.filter(\.isApplied).compactMap {
            entries[$0.file.path.exact]?.error(at: prefix + $0.file.path)
        }
        for (path, result) in resolved.directories.sorted(by: { $0.key < $1.key }) {
            switch result {
            case .success(let layers):
                directories[path] = .success(Self.directory(of: layers, entries))
                if let conflict = LayerConflict(in: layers) {
                    let place = "\(conflict.setting) in \(prefix)\(conflict.firstFile)"
                    errors.append(.disagreement(at: place, with: prefix + conflict.secondFile))
                }
            case .failure(let error):
                if !errors.contains(error) { errors.append(error) }
                if case .success(let previous)? = before[path], !previous.layers.isEmpty {
                    outdatedDirectories.insert(path)
                    directories[path] = .success(previous)
                } else {
                    directories[path] = .failure(error)
                }
            }
        }
    }

    private func layers(of entries: [ExactText: StoredValue], _ selection: LayerSelection)
        -> DocumentLayers<KVConfigurationError>
    {
        let files = entries.filter { $0.value.format != nil }
        let keys = entries.filter { $0.value.format == nil }.sorted { $0.key < $1.key }
        return DocumentLayers(
            files: files.map { DocumentFile(path: $0.key.text) },
            keys: keys.map { (0, $0.key.text, $0.value.value) }, selection: selection
        ) { (file) throws(KVConfigurationError) in
            switch entries[file.path.exact]?.reading {
            case .file(let sections): return sections
            case .broken(let reason):
                throw KVConfigurationError.invalidDocument(prefix + file.path, reason)
            case .plain, .document, nil: return []
            }
        } invalid: { file, error in
            .invalidDocument(prefix + file.path, "\(error)")
        }
    }

    private static func directory(of layers: [DocumentLayer], _ entries: [ExactText: StoredValue])
        -> Directory
    {
        var files: [String: StoredValue] = [:]
        for layer in layers { files[layer.file.path] = entries[layer.file.path.exact] }
        return Directory(
            layers: layers.compactMap { layer in
                StoredDocument(layer.settings).map { (layer.file.path, $0) }
            },
            resolved: layers, files: files)
    }

    // MARK: - Results

    /// The versions of the files that supply settings, by their path.
    var appliedFiles: [(key: String, value: StoredValue)] {
        directories.values.flatMap { (try? $0.get())?.files ?? [:] }
    }

    var hasOutdatedDirectory: Bool { !outdatedDirectories.isEmpty }

    /// The error of a directory for which no valid version is known.
    var unrecoverableError: KVConfigurationError? {
        for case (_, .failure(let error)) in directories.sorted(by: { $0.key < $1.key }) {
            return error
        }
        return nil
    }

    /// The name has no trailing slash. Throws if no valid version of the files is known.
    func directory(_ name: String) throws(KVConfigurationError) -> Directory? {
        try directories[name.isEmpty ? "" : name + "/"]?.get()
    }

    /// The path that a document's settings are relative to.
    func scope(of entry: StoredValue, _ name: String) -> String {
        guard entry.format != nil else { return name }
        return directoryOfFile[name].map { String($0.dropLast()) } ?? Self.parent(of: name)
    }

    /// Whether this is a file of a directory whose stored files are not in effect.
    func isUnresolved(_ name: String) -> Bool {
        guard let path = directoryOfFile[name] else { return false }
        if case .failure? = directories[path] { return true }
        return outdatedDirectories.contains(path)
    }

    /// Nil for a file that an outdated directory does not use.
    func versionInUse(of name: String, _ stored: StoredValue) -> StoredValue? {
        guard let path = directoryOfFile[name], outdatedDirectories.contains(path) else {
            return stored
        }
        return try? directories[path]?.get().files[name]
    }

    /// A file's settings, with their references replaced.
    func resolvedSettings(of name: String) -> [DocumentNode] {
        let layers: [DocumentLayer] = directories.values.flatMap { (try? $0.get())?.resolved ?? [] }
        return layers.filter { $0.file.path == name }.map(\.settings)
    }

    static func parent(of name: String) -> String {
        String(name[..<(name.lastIndex(of: "/") ?? name.startIndex)])
    }
}
