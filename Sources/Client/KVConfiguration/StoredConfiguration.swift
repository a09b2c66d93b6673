import EtcdWire
import KVClient
import KVRollouts
import Logging
import MartletConfigDocuments
import MartletTextDecoding

/// A snapshot of the configuration under a prefix, and its updates. Performs no I/O.
struct StoredConfiguration: Sendable {
    /// How keys that hold configuration files are read.
    struct Expansion: Sendable {
        var selection = LayerSelection()
        var encoding: TextEncoding?
    }

    /// The result of an update.
    struct UpdateResult {
        /// The errors that are new with this update.
        var documentErrors: [KVConfigurationError] = []
        /// Changes that were applied, but may be mistakes.
        var warnings: [KVConfigurationError] = []
    }

    let providerName: String
    let prefix: String
    private let declaredSecrets: SecretNames
    private(set) var marks: SecretMarks = SecretMarks()
    /// Includes the marked keys, and the copies of all secrets.
    private(set) var secrets: SecretNames
    /// Shared by all snapshots.
    let uses: KeyUses = .init()
    /// Shared by all snapshots.
    let reads: SettingReads
    /// Whether this copy serves the program's validation, whose reads put no value into use.
    var isBeingValidated: Bool = false
    /// The errors at the last update.
    private var knownErrors: [KVConfigurationError] = []
    /// False while the entries come from the cache file.
    private(set) var hasReadStore: Bool = false
    /// The revision at which the store had these entries.
    var revision: Int64 = 0
    /// Indexed by key, without the prefix.
    private(set) var entries: [ExactText: StoredValue] = [:]

    private let expansion: Expansion?
    private(set) var files: FileLayers
    /// Why the keys that are no files supply no settings, by key.
    private(set) var valueErrors: [ExactText: KVConfigurationError] = [:]

    init(
        providerName: String, prefix: String, secrets: SecretNames, expansion: Expansion? = nil,
        logger: Logger? = nil
    ) {
        reads = SettingReads(logger: logger)
        self.expansion = expansion
        self.providerName = providerName
        self.prefix = prefix
        self.secrets = secrets
        declaredSecrets = secrets
        files = FileLayers(prefix: prefix, selection: expansion?.selection)
    }

    var hasSecrets: Bool { !declaredSecrets.isEmpty || !marks.isEmpty }

    mutating func setMarks(_ marks: SecretMarks) {
        guard marks != self.marks else { return }
        self.marks = marks
        resolve()
    }

    /// Replaces all entries with those of the cache file.
    mutating func load(cached: [ProviderCache.Entry]) -> UpdateResult {
        replace(with: cached.map(\.newestPair), after: [cached.map(\.pair)])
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
        var taken = UpdateResult()
        for state in past + [pairs] {
            removeRecreated(state)
            let before = exchange(&entries, with: [:])
            valueErrors = [:]
            files.invalidate()
            taken = UpdateResult()
            for pair in state {
                guard let name = name(of: pair.key) else { continue }
                put(pair, under: name, replacing: before[name.exact], &taken)
            }
            resolve()
        }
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
            } else {
                _ = remove(name)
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
        files.noteChange(of: name, removed)
        return true
    }

    private mutating func put(
        _ pair: StoredPair, under name: String, replacing before: StoredValue?,
        _ taken: inout UpdateResult
    ) {
        let entry = StoredValue(
            pair, fileName: Self.fileName(of: name), expansion: expansion,
            tracesCopies: hasSecrets, replacing: before)
        files.noteChange(of: name, entry)
        entries[name.exact] = entry
        if entry.format == nil { valueErrors[name.exact] = entry.error(at: prefix + name) }
        guard entry != before else { return }
        if let error = valueErrors[name.exact] {
            let mayBeDocument = entry.reading.holdsSettings || entry.resemblesDocument
            if mayBeDocument, uses[name.exact].isEmpty { taken.warnings.append(error) }
        } else if before?.reading.holdsSettings == true, !entry.reading.holdsSettings {
            let cause =
                "the value no longer holds named settings; if it should, write `name: value`"
            taken.warnings.append(KVConfigurationError(place: prefix + name, cause: cause))
        }
    }

    private mutating func resolve() {
        files.resolve(entries)
        // An outdated directory still serves what its earlier files have copied.
        if !files.hasOutdatedDirectory { secrets = declaredSecrets }
        let marked: [String] =
            marks.isEmpty ? [] : entries.keys.map(\.text).filter { marks.cover((prefix + $0).utf8) }
        secrets.declare(marked)
        var sources: SecretNames = declaredSecrets
        sources.declare(marked)
        secrets.addCopies(of: sources, in: entries, files)
    }

    private mutating func takeNewErrors() -> [KVConfigurationError] {
        let known = knownErrors
        knownErrors = errors()
        return knownErrors.filter { !known.contains($0) }
    }

    /// The key without the prefix.
    func name(of key: String) -> String? {
        key.suffix(after: prefix)
    }

    private static func fileName(of name: String) -> String {
        String(name.split(separator: "/", omittingEmptySubsequences: false).last ?? "")
    }

}

extension StoredConfiguration: CustomStringConvertible {
    /// Omits the values, because some may be secret.
    var description: String { "\(providerName)[\(entries.count) keys]" }
}
