// KVConfiguration: a provider for Apple's swift-configuration that reads from the store.
//
// `http.port` is read from the key `/app/http/port`, or from `port` in a JSON or YAML document at
// `/app/http`. The longest key takes precedence. Values are converted to the requested type.
//
// Guarantees. Reads are served from memory. While `run` is active, each revision is applied
// atomically, once the program's validation has accepted it. During an outage the last known values
// remain, and at startup the cache file supplies them. If a document becomes invalid, its last valid
// version stays in use. A change is rejected if it empties the prefix, or makes a setting that the
// program has read unreadable. docs/reference/delivery.md lists all situations.
//
// Limits. Without `run`, the configuration stays as it was at startup. Only the names listed in
// `Options.secrets`, the keys that the store marks as secret, and their copies, are hidden from logs
// and from the cache file.

import Configuration
import KVClient
import KVRollouts
import Logging
import MartletConfigDocuments
import MartletFileAccess
import MartletTextDecoding
import Synchronization

/// A configuration provider that reads from the store and, run as a service, applies its changes.
public final class KVConfigurationProvider: Sendable {
    /// The settings of a provider.
    public struct Options: Sendable {
        /// Checks each snapshot before the program gets it, including the cache file's.
        ///
        /// A snapshot is rejected if the closure throws, takes more than 30 seconds, or reads a
        /// value that cannot be converted. It is then neither published nor cached, and fails a
        /// canary. The error appears in the log and in the cluster, so it must not quote a secret.
        public var validate: (@Sendable (ConfigSnapshotReader) async throws -> Void)?
        /// How long a subscriber runs with staged values before it reports them as applied. The
        /// default is five seconds. Set it above the time that the program needs to find a failure.
        public var settlingTime: Duration = Subscriber.settlingTime
        /// Whether the program serves. While it does not, a canary stays pending. The check runs
        /// every second, and fails if it throws or takes more than three seconds.
        public var isReady: (@Sendable () async throws -> Bool)?
        /// As for `kvctl run --check`.
        var validationTimeout: Duration = .seconds(30)
        /// The names of secret values, such as `db.password`. A name also covers everything below
        /// it, and the empty name covers all values. Case and punctuation do not matter. YAML
        /// aliases of a secret, and `.env` variables that refer to one, are secret too. So are the keys
        /// that `kvctl rules set PREFIX secret` has marked.
        public var secrets: [String] = []
        /// A file that caches the last known configuration, for startup while no endpoint is
        /// reachable.
        public var cachePath: String?
        /// Whether the cache file includes secrets. Otherwise a program that has any cannot start while
        /// no endpoint is reachable.
        public var cachesSecrets = false
        /// Whether to start while no endpoint is reachable even if there is no cache file, or that
        /// lacks its secrets.
        public var allowsEmptyStart = false
        /// Whether the prefix may have no keys, as one that holds only overrides may. Otherwise it is
        /// rejected then, because it may be mistyped.
        public var allowsEmptyPrefix: Bool = false
        /// The identity under which the program takes part in rollouts. The provider then reports
        /// the applied revision to the cluster, and `reportFailure` rejects a configuration.
        public var subscriber: Subscriber?
        /// Whether keys named like `application.yaml`, `app.json`, `app.toml`, `app.properties` or
        /// `.env` supply their settings to the directory that they are in.
        public var expandsDocuments: Bool = false
        /// With `expandsDocuments`, the profiles whose files and sections override the base file,
        /// such as `prod` for `application-prod.yaml`. A later profile overrides an earlier one.
        public var profiles: [String] = []
        /// With `expandsDocuments`, file names. In a directory that has one of them, only these
        /// files apply, and a later one overrides an earlier one.
        public var layers: [String] = []
        /// With `expandsDocuments`, the encoding of all files, such as `GBK`. The default is UTF-8.
        public var encoding: String?
        /// Receives connection losses and recoveries, and invalid values.
        public var logger = Logger(label: "KVConfiguration")

        /// Creates options without secrets or a cache file.
        public init() {}

        var expansion: StoredConfiguration.Expansion? {
            guard expandsDocuments else { return nil }
            return StoredConfiguration.Expansion(
                selection: LayerSelection(profiles: profiles, files: layers),
                encoding: encoding.flatMap(TextEncoding.init(named:)))
        }
    }

    private struct ValueWatcher {
        let key: AbsoluteConfigKey
        let type: ConfigType
        var last: Result<LookupResult, KVConfigurationError>
        let updates: AsyncStream<Result<LookupResult, any Error>>.Continuation
    }

    private struct State {
        var configuration: StoredConfiguration
        var failure: KVClientError?
        var rejection: KVConfigurationError?
        var origin: StoreOrigin?
        var hasReportedFailure: Bool = false
        var watchers = 0
        var valueWatchers: [Int: ValueWatcher] = [:]
        var snapshotWatchers: [Int: AsyncStream<any ConfigSnapshot>.Continuation] = [:]

        mutating func nextWatcher() -> Int {
            watchers += 1
            return watchers
        }

        /// Notifies the affected watchers. This runs under the lock, so that updates cannot be
        /// reordered.
        mutating func notifyWatchers() {
            for watcher in snapshotWatchers.values { watcher.yield(configuration) }
            for (id, watcher) in valueWatchers {
                let value = configuration.lookUp(watcher.key, watcher.type)
                guard value != watcher.last else { continue }
                valueWatchers[id]?.last = value
                watcher.updates.yield(value.mapError { $0 as any Error })
            }
        }
    }

    /// `KVConfigurationProvider[/app/]`.
    public let providerName: String
    let client: KVClient
    /// The common prefix of all keys.
    let prefix: String
    let options: Options
    /// Reports the subscriber's status; nil without a subscriber.
    let reports: SubscriberStatusReporter?
    let crashes: CrashLoopGuard?
    private let state: Mutex<State>

    /// Reads the configuration under a prefix, whose trailing slash is optional. If no endpoint is
    /// reachable or the values are rejected, reads the cache file instead. After a rejection, the
    /// store's history supplies the secrets that the file omits.
    ///
    /// Throws if neither is usable, as for an empty prefix without a cache file, or if the server rejects the request.
    public convenience init(
        _ client: KVClient, prefix: String, options: Options = Options()
    ) async throws {
        if let name = options.encoding, TextEncoding(named: name) == nil {
            throw KVConfigurationError(
                place: "Options.encoding", cause: "\(name) is unknown; `iconv -l` lists the names")
        }
        self.init(empty: client, prefix: prefix, options: options)
        try await start()
        for key in current.files.ambiguousFiles {
            options.logger.warning(
                "a file applies to every profile; rename it if it is one, or set Options.layers",
                metadata: ["key": "\(key)"])
        }
        for profile in current.files.unknownProfiles {
            options.logger.warning(
                "no file or section belongs to a selected profile",
                metadata: ["profile": "\(profile)"])
        }
    }

    /// Creates a provider without values.
    init(empty client: KVClient, prefix: String, options: Options) {
        self.client = client
        self.prefix = prefix.isEmpty || prefix.hasSuffix("/") ? prefix : prefix + "/"
        self.options = options
        providerName = "KVConfigurationProvider[\(self.prefix)]"
        reports = options.subscriber.map { [prefix = self.prefix] in
            SubscriberStatusReporter(client, of: $0, range: prefix)
        }
        crashes = reports.map { CrashLoopGuard(client, $0) }
        state = Mutex(
            State(
                configuration: StoredConfiguration(
                    providerName: providerName, prefix: self.prefix,
                    secrets: SecretNames(options.secrets),
                    expansion: options.expansion, logger: options.logger)))
    }

    /// The updates of the prefix, including staged values if the program is a subscriber.
    var followed: ConfigurationRange {
        guard let instance = options.subscriber else {
            return .plain(client.follow(.prefix(prefix)))
        }
        var range: SubscriberRange =
            client.follow(.prefix(prefix), as: instance, reports: reports) { [options] error in
                options.logger.warning(
                    "cannot read rollouts; using the stable configuration",
                    metadata: ["error": "\(error)"])
            }
        range.deliversRewrites = true
        return .subscriber(range)
    }

    /// Reports that the program cannot apply the latest configuration and keeps its previous one.
    /// If the values came from a rollout, all subscribers revert, unless the rollout continues on
    /// failure.
    ///
    /// This has no effect without `Options.subscriber`.
    public func reportFailure(_ reason: String) async throws(KVClientError) {
        state.withLock { $0.hasReportedFailure = true }
        try await reports?.reportFailure(reason)
    }

    /// Whether the program has called `reportFailure` since its values last changed.
    var hasReportedFailure: Bool { state.withLock { $0.hasReportedFailure } }

    // MARK: - Changes

    /// The current configuration.
    var current: StoredConfiguration { state.withLock { $0.configuration } }

    /// Gives the program a configuration.
    func publish(_ configuration: StoredConfiguration) {
        state.withLock { state in
            let previous = exchange(&state.configuration, with: configuration)
            guard configuration.entries != previous.entries else { return }
            state.hasReportedFailure = false
            state.notifyWatchers()
        }
        configuration.reads.logFailures()
        configuration.reads.forgetFailures { configuration.failure(of: $0) == nil }
    }

    func log(_ update: StoredConfiguration.UpdateResult) {
        for error in update.documentErrors + update.warnings { options.logger.warning("\(error)") }
    }

    /// Why the program has earlier values than the store's; nil if those were accepted.
    public var rejection: KVConfigurationError? { state.withLock { $0.rejection } }

    /// Logs a change of the verdict.
    func setRejection(_ rejection: KVConfigurationError?) {
        let previous = state.withLock { exchange(&$0.rejection, with: rejection) }
        guard rejection != previous else { return }
        guard let rejection else { return options.logger.notice("the stored values are accepted") }
        options.logger.error(
            "the stored values are rejected; using the last accepted ones",
            metadata: ["error": "\(rejection)"])
    }

    /// Where the current configuration comes from; nil if it is empty, or that is unknown.
    var origin: StoreOrigin? {
        get { state.withLock { $0.origin } }
        set { state.withLock { $0.origin = newValue } }
    }

    /// Why the configuration may be outdated; nil while it is being watched.
    public var failure: KVClientError? { state.withLock { $0.failure } }

    /// Returns the previous failure.
    @discardableResult
    func setFailure(_ failure: KVClientError?) -> KVClientError? {
        state.withLock { exchange(&$0.failure, with: failure) }
    }

    /// Writes the cache file, if one is configured. A failure is only logged.
    func writeCache() {
        guard let path = options.cachePath else { return }
        let accepted: StoredConfiguration = current
        let entries = accepted.cacheEntries(withSecrets: options.cachesSecrets)
        do throws(FileError) {
            try ProviderCache(path: path).write(
                entries, origin: origin, omissions: accepted.omissions(in: entries),
                marks: accepted.marks)
        } catch {
            options.logger.warning("cannot write the configuration's cache file: \(error)")
        }
    }
}

extension KVConfigurationProvider: CustomStringConvertible {
    /// The provider's name and its number of keys.
    public var description: String { current.description }
}

extension KVConfigurationProvider: ConfigProvider {
    /// Returns a value from memory.
    public func value(forKey key: AbsoluteConfigKey, type: ConfigType) throws -> LookupResult {
        try current.value(forKey: key, type: type)
    }

    /// Reads a value from the store. Throws if no endpoint is reachable.
    ///
    /// With a validation, or while the stored values are rejected, it returns the accepted value from
    /// memory instead.
    public func fetchValue(
        forKey key: AbsoluteConfigKey, type: ConfigType
    ) async throws -> LookupResult {
        guard options.validate == nil, rejection == nil else {
            return try value(forKey: key, type: type)
        }
        // The copy supplies the last valid version of a document that is invalid now.
        var configuration = current
        guard !options.expandsDocuments else {
            // Any configuration file under the prefix may define the setting, so read all keys.
            let pairs =
                if let instance = options.subscriber {
                    try await client.range(.prefix(prefix), as: instance).kvs
                } else {
                    try await client.state(of: .prefix(prefix)).pairs
                }
            configuration.load(fetched: pairs, mayBeStaged: options.subscriber != nil)
            return try configuration.value(forKey: key, type: type)
        }
        // Read the key and its ancestors, which may hold documents, at one revision.
        let keys = (0...key.components.count)
            .map { configuration.key(of: key.components.prefix($0)) }.filter { !$0.isEmpty }
        let pairs = try await client.values(of: keys.map { Array($0.utf8) }, as: options.subscriber)
        configuration.load(fetched: pairs, mayBeStaged: options.subscriber != nil)
        return try configuration.value(forKey: key, type: type)
    }

    /// Delivers the current value, and then each change of it.
    nonisolated(nonsending) public func watchValue<Return: ~Copyable>(
        forKey key: AbsoluteConfigKey, type: ConfigType,
        updatesHandler:
            nonisolated(nonsending) (
                _ updates: ConfigUpdatesAsyncSequence<Result<LookupResult, any Error>, Never>
            ) async throws -> Return
    ) async throws -> Return {
        let (stream, updates) = AsyncStream<Result<LookupResult, any Error>>.makeStream(
            bufferingPolicy: .bufferingNewest(1))
        let id = state.withLock { state in
            let value = state.configuration.lookUp(key, type)
            updates.yield(value.mapError { $0 as any Error })
            let id = state.nextWatcher()
            state.valueWatchers[id] = ValueWatcher(
                key: key, type: type, last: value, updates: updates)
            return id
        }
        defer { state.withLock { $0.valueWatchers[id] = nil } }
        current.reads.logFailures()
        return try await updatesHandler(ConfigUpdatesAsyncSequence(stream))
    }

    /// Returns an immutable snapshot of all values.
    public func snapshot() -> any ConfigSnapshot { current }

    /// Delivers the current snapshot, and a new one after each change.
    nonisolated(nonsending) public func watchSnapshot<Return: ~Copyable>(
        updatesHandler:
            nonisolated(nonsending) (
                _ updates: ConfigUpdatesAsyncSequence<any ConfigSnapshot, Never>
            ) async throws -> Return
    ) async throws -> Return {
        let (stream, updates) = AsyncStream<any ConfigSnapshot>.makeStream(
            bufferingPolicy: .bufferingNewest(1))
        let id = state.withLock { state in
            updates.yield(state.configuration)
            let id = state.nextWatcher()
            state.snapshotWatchers[id] = updates
            return id
        }
        defer { state.withLock { $0.snapshotWatchers[id] = nil } }
        return try await updatesHandler(ConfigUpdatesAsyncSequence(stream))
    }
}
