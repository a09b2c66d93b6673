import KVClient
import Logging
import MartletFileAccess
import MartletTextDecoding

/// Watches the definitions of one kind, in directories and in the store, and delivers them whenever
/// they change.
package actor DefinitionLoader<Item: Definition> {
    private let client: KVClient
    private let directories: Set<DefinitionDirectory>
    private let storedPrefix: String?
    private let cache: DefinitionCache?
    /// The contents of the cache file.
    private var cached: [ExactText: [UInt8]] = [:]
    private var warnings: Set<DefinitionError> = []
    private let log: Logger
    private let scanner: FileScanner
    private let use: Consumer
    private var definitions: DefinitionSet<Item>
    private var items: [Item]?
    private var fragments: [Item.Fragment] = []
    private var coverage = LoadProgress.partial
    private var hasChanges = false
    /// Set while the store refuses the watch of definitions that it has served before.
    private var rejection: DefinitionError?
    private var isDelivering = false
    /// The directories and key prefixes that have not been read yet.
    private var unread: Set<String>
    /// Receives the definitions, at startup and after each change.
    package typealias Consumer =
        @Sendable (_ items: [Item], _ fragments: [Item.Fragment], _ coverage: LoadProgress) async ->
        Void

    /// The current errors.
    package private(set) var errors: [DefinitionError] = []

    /// - Parameters:
    ///   - storedPrefix: the key prefix of definitions in the store; nil for none.
    ///   - cache: keeps the definitions across a restart.
    init(
        _ client: KVClient, directories: [DefinitionDirectory], storedPrefix: String?,
        cache: DefinitionCache?, log: Logger, scanner: FileScanner = FileScanner(),
        read: @escaping DefinitionSet<Item>.Read, use: @escaping Consumer
    ) {
        self.client = client
        self.directories = Set(directories)
        self.cache = cache
        self.storedPrefix = storedPrefix
        self.log = log
        self.scanner = scanner
        self.use = use
        definitions = DefinitionSet(storedPrefix: storedPrefix, read: read)
        unread = Set(directories.map(\.source) + [storedPrefix].compactMap { $0 })
    }

    /// All definitions; nil until every source has been read.
    package var all: [Item]? { unread.isEmpty ? items ?? [] : nil }

    /// Whether the definitions in the directories are in effect. Those in the store may be missing.
    var hasAppliedFiles: Bool { hasReadDirectories && !isDelivering }

    private var hasReadDirectories: Bool { unread.isSubset(of: [storedPrefix ?? ""]) }

    /// Runs until the task is cancelled.
    package func run() async {
        cached = cache?.read() ?? [:]
        definitions.restored = cached
        await withTaskGroup { group in
            group.addTask {
                await self.scanner.run(self.directories) { await self.take($1, of: $0) }
            }
            if let storedPrefix { group.addTask { await self.followStore(storedPrefix) } }
        }
    }

    private func take(_ contents: DirectoryState.Files, of directory: DefinitionDirectory) async {
        unread.remove(directory.source)
        await take(contents, under: directory.source)
    }

    private func followStore(_ prefix: String) async {
        var contents: [ExactText: DefinitionDirectory.Contents] = [:]
        for await update in client.followForever(prefix, log: log) {
            switch update {
            case .state(let pairs, _):
                contents = [:]
                rejection = nil
                for pair in pairs {
                    contents[String(untrusted: pair.key).exact] = .success(Array(pair.value))
                }
            case .changes(let events, _):
                for event in events {
                    contents[String(untrusted: event.kv.key).exact] =
                        event.type == .put ? .success(Array(event.kv.value)) : nil
                }
            case .interrupted(let error) where unread.contains(prefix):
                contents = cached.filter { $0.key.text.hasPrefix(prefix) }.mapValues {
                    .success($0)
                }
                // During an outage the prefix stays unread. Without permission, nothing more can
                // be known.
                guard !error.isRetryable else {
                    await take(contents, under: prefix)
                    continue
                }
            case .interrupted(let error) where !error.isRetryable && !contents.isEmpty:
                rejection = DefinitionError(file: prefix, cause: "may be stale: \(error)")
            case .interrupted, .resumed: continue
            }
            unread.remove(prefix)
            await take(contents, under: prefix)
        }
    }

    private func take(_ contents: [ExactText: DefinitionDirectory.Contents], under prefix: String)
        async
    {
        definitions.replace(contents, under: prefix)
        // A directory whose files are still settling may have the checks of a stored service, the
        // other templates of a command, or a template whose source is a skipped file.
        guard hasReadDirectories else { return }
        if unread.isEmpty { definitions.restored = [:] }
        updateCache()
        let content = definitions.content
        for fault in content.errors where !errors.contains(fault) { log.error("\(fault)") }
        errors = content.errors + [rejection].compactMap { $0 }
        for warning in content.warnings where !warnings.contains(warning) {
            log.warning("\(warning)")
        }
        warnings = Set(content.warnings)
        let coverage: LoadProgress =
            if !unread.isEmpty {
                .partial
            } else if definitions.isComplete {
                .complete
            } else {
                .readable
            }
        guard content.items != items || content.fragments != fragments || coverage != self.coverage
        else { return }
        items = content.items
        fragments = content.fragments
        self.coverage = coverage
        await deliver()
    }

    private func updateCache() {
        guard let cache, unread.isEmpty, case let snapshot = definitions.snapshot,
            snapshot != cached
        else { return }
        do {
            try cache.write(snapshot)
            cached = snapshot
        } catch {
            log.warning(
                "cannot cache the definitions, so a restart during an outage loses those from the store; check --state",
                metadata: ["file": "\(error.path)", "cause": "\(error.reason)"])
        }
    }

    /// Delivers the current definitions, one call at a time. Changes that arrive during a slow call
    /// are delivered together after it.
    private func deliver() async {
        hasChanges = true
        guard !isDelivering else { return }
        isDelivering = true
        while hasChanges {
            hasChanges = false
            await use(items ?? [], fragments, coverage)
        }
        isDelivering = false
    }
}

extension DefinitionDirectory {
    /// A source name that differs from every key prefix, and between the explicit and default use
    /// of one path.
    fileprivate var source: String { (isExplicit ? "explicit directory " : "directory ") + path }
}
