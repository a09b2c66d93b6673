import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletFileAccess
import MartletRollingCore
import MartletSettings
import Synchronization

/// The values of all prefixes at one revision.
struct ConfigurationState: Sendable {
    var prefixes: [PrefixValues]
    /// 0 for values from the cache file.
    var revision: Int64 = 0
    /// The revision of the newest key, or 0 if that is unknown.
    var modified: Int64 = 0
    /// The revisions of each prefix's staged values. Only an application's instances know them.
    var staged: [Application.Prefix: Set<Int64>] = [:]

    var isEmpty: Bool { prefixes.allSatisfy(\.values.isEmpty) }
}

/// Where `kvctl run` gets its values: the cluster or the cache file.
///
/// Other clients may change several prefixes in one transaction, whose parts reach separate watches
/// at different times. With several prefixes, an event therefore only triggers a read of
/// all prefixes at one revision, so no state holds half of a transaction. A failed read is
/// repeated, because no further event may come. The cache file names its prefixes and is ignored if
/// they differ, so a command does not start with values that were saved for other prefixes.
struct ConfigurationSource: Sendable {
    enum Update: Sendable {
        case state(ConfigurationState)
        /// The member has failed, or has rejected a request. The source keeps retrying.
        case interrupted(KVClientError)
        case resumed
    }

    private static let retryPause: Duration = .milliseconds(500)

    let client: KVClient
    let prefixes: [[UInt8]]
    /// One for each prefix, with `--as`.
    let subscriptions: [Subscription]
    let cache: ConfigurationCache?
    /// Has the statuses of `subscriptions`.
    let publisher: StatusPublisher?
    /// If so, each state also says when its values were written, and which are staged.
    private let isForApplication: Bool
    private let triggers:
        (stream: AsyncStream<Void>, continuation: AsyncStream<Void>.Continuation) =
            AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))

    /// - Parameter applicationTTL: with `--app`, that of the instance's lease.
    init(
        _ client: KVClient, prefixes: [[UInt8]], subscriber: String?, cachePath: String?,
        applicationTTL: Int64?
    ) throws(CommandFailure) {
        self.client = client
        self.prefixes = prefixes
        isForApplication = applicationTTL != nil
        if let subscriber {
            let ttl: Int64? = applicationTTL.flatMap {
                $0 <= StatusPublisher.maxTTLSeconds ? $0 : nil
            }
            let publisher = StatusPublisher(
                client, of: try SubscriberOption.identity(subscriber),
                ttlSeconds: ttl ?? SubscriberStatusReporter.ttlSeconds)
            let names: [String] = prefixes.map { String(rawBytes: $0) }
            self.publisher = publisher
            subscriptions = prefixes.indices.map {
                Subscription(
                    subscriber, client, publisher, to: .prefix(prefixes[$0]), named: names[$0],
                    before: Array(names[($0 + 1)...]))
            }
        } else {
            (publisher, subscriptions) = (nil, [])
        }
        cache = cachePath.map(ConfigurationCache.init)
        if let cachePath, let records = cache?.read(), records.first?.key != "",
            (try? FileIO.read(cachePath))?.isEmpty == false
        {
            throw .usage("\(cachePath) is not a cache file of kvctl run; choose another name")
        }
    }

    var applicationPrefixes: [Application.Prefix] {
        Set(prefixes).sorted { $0.lexicographicallyPrecedes($1) }.map { Data($0) }
    }

    // MARK: - The cluster

    /// Passes on the current state and then each new one, until the task is cancelled. Call it once.
    func follow(_ take: @escaping @Sendable (Update) -> Void) async {
        guard prefixes.count == 1, !isForApplication else { return await followSeveral(take) }
        var values = PrefixValues(prefix: prefixes[0])
        for await update in updates(ofPrefix: 0) {
            switch update {
            case .state(let pairs, let revision):
                values.replace(with: pairs)
                take(.state(ConfigurationState(prefixes: [values], revision: revision)))
            case .changes(let events, let revision):
                values.apply(events)
                take(.state(ConfigurationState(prefixes: [values], revision: revision)))
            case .interrupted(let error): take(.interrupted(error))
            case .resumed: take(.resumed)
            }
        }
    }

    private func reread() { triggers.continuation.yield() }

    /// Separate watches deliver the parts of one transaction at different times. They therefore
    /// only trigger a read of all prefixes at one revision.
    private func followSeveral(_ take: @escaping @Sendable (Update) -> Void) async {
        // After a restore, a key can have an older revision than at the last read.
        let mayBeRestored: Atomic<Bool> = Atomic(false)
        await withDiscardingTaskGroup { group in
            // A subscriber hears nothing of a promotion, but the proven version must move past it.
            for prefix in isForApplication && !subscriptions.isEmpty ? prefixes : [] {
                group.addTask {
                    let range = FollowedRange(
                        client, WatchOptions(.prefix(prefix)), readsPairs: false)
                    for await _ in range.retryingRejections() { reread() }
                }
            }
            for index in prefixes.indices {
                group.addTask { @Sendable in
                    for await update in updates(ofPrefix: index) {
                        if case .interrupted(let error) = update {
                            mayBeRestored.store(true, ordering: .sequentiallyConsistent)
                            take(.interrupted(error))
                        } else {
                            if case .state = update {
                                mayBeRestored.store(true, ordering: .sequentiallyConsistent)
                            }
                            reread()
                        }
                    }
                }
            }
            var backoff: Backoff = .afterRejection
            var known: [[UInt8]: StableValues] = [:]
            for await _ in triggers.stream {
                if mayBeRestored.exchange(false, ordering: .sequentiallyConsistent) { known = [:] }
                do throws(KVClientError) {
                    take(.state(try await read(at: 0, withStagedValues: true, &known)))
                    backoff = .afterRejection
                } catch {
                    guard !Task.isCancelled else { return }
                    known = [:]
                    // The revision may have been compacted between two prefixes.
                    let isCompacted: Bool = error.kind == .refused(.outOfRange)
                    if !isCompacted { take(.interrupted(error)) }
                    try? await Task.sleep(
                        for: error.isRetryable || isCompacted ? Self.retryPause : backoff.next())
                    reread()
                }
            }
        }
    }

    private func updates(ofPrefix index: Int) -> RetriedRange<ConfigurationRange> {
        var subscribed: SubscriberRange? =
            subscriptions.isEmpty ? nil : subscriptions[index].updates
        subscribed?.deliversRewrites = true
        let range: ConfigurationRange =
            subscribed.map { .subscriber($0) } ?? .plain(client.follow(.prefix(prefixes[index])))
        return range.retryingRejections()
    }

    /// Reads all prefixes at one revision.
    func read(at revision: Int64 = 0, withStagedValues: Bool = true) async throws(KVClientError)
        -> ConfigurationState
    {
        var known: [[UInt8]: StableValues] = [:]
        return try await read(at: revision, withStagedValues: withStagedValues, &known)
    }

    private func read(
        at revision: Int64, withStagedValues: Bool, _ known: inout [[UInt8]: StableValues]
    )
        async throws(KVClientError) -> ConfigurationState
    {
        var state = ConfigurationState(prefixes: [], revision: revision)
        for prefix in prefixes {
            var staged = StagedValues(revision: state.revision)
            if withStagedValues, let subscriber = subscriptions.first?.identity {
                // The subscription has already warned if rollouts are not readable.
                staged = try await client.stagedValues(
                    in: .prefix(prefix), as: subscriber, revision: staged.revision
                ) { _ in }
            }
            let (stable, readAt) = try await known[prefix, default: StableValues()].read(
                prefix, at: staged.revision, client)
            let isEmptyNow: Bool = revision == 0 && stable.isEmpty
            if isEmptyNow, let stagedAt = staged.pairs.map(\.modRevision).min(),
                try await EmptiedRange.hadKeys(.prefix(prefix), at: stagedAt, client)
            {
                throw EmptiedRange.interruption
            }
            var values = PrefixValues(prefix: prefix)
            values.replace(with: stable + staged.pairs)
            state.prefixes.append(values)
            state.staged[Data(prefix)] = Set(staged.pairs.map(\.modRevision))
            state.modified = (stable + staged.pairs).reduce(state.modified) {
                max($0, $1.modRevision)
            }
            state.revision = readAt
        }
        return state
    }

    /// Reads an earlier state, and waits out an outage. Nil if the store no longer has it.
    func pastState(at revision: Int64) async -> ConfigurationState? {
        guard revision > 0 else { return nil }
        return await despiteOutages { () throws(KVClientError) in try await read(at: revision) }
    }

    func despiteOutages(_ read: () async throws(KVClientError) -> ConfigurationState?) async
        -> ConfigurationState?
    {
        while !Task.isCancelled {
            do throws(KVClientError) {
                return try await read()
            } catch {
                guard error.isRetryable else { break }
                try? await Task.sleep(for: Self.retryPause)
            }
        }
        return nil
    }

    /// Points out each empty prefix that has keys with or without a leading slash.
    func noteEmptyPrefixes(of state: ConfigurationState) async {
        for values in state.prefixes where values.values.isEmpty {
            await SlashHint.note(for: values.prefix, client)
        }
    }

    // MARK: - The cache file

    /// The record that names the prefixes. No real key is empty.
    private var cacheHeader: (key: String, value: [UInt8]) {
        ("", Array(prefixes.joined(separator: [0x0a])))
    }

    /// Precedes the keys of the values that the program last started with, if a reload has replaced
    /// them. No prefix argument can contain it.
    private static let startedMark: [UInt8] = [0]

    /// The applied values, and those of the last start if they differ. Empty if there is no cache
    /// file for these prefixes.
    func cachedStates() -> [ConfigurationState] {
        guard let records = cache?.read(), let first = records.first, first == cacheHeader else {
            return []
        }
        return [[], Self.startedMark].compactMap { mark in
            var state = ConfigurationState(prefixes: prefixes.map(PrefixValues.init(prefix:)))
            for (name, value) in records {
                let key: [UInt8] = name.rawBytes
                for index in prefixes.indices where key.starts(with: mark + prefixes[index]) {
                    state.prefixes[index].values[Array(key[mark.count...])] = value
                }
            }
            return mark.isEmpty || !state.isEmpty ? state : nil
        }
    }

    func save(_ state: ConfigurationState, started: ConfigurationState?) throws(FileError) {
        var records: [(key: String, value: [UInt8])] = [cacheHeader]
        for (mark, prefixes) in [([], state.prefixes), (Self.startedMark, started?.prefixes ?? [])]
        {
            for (key, value) in prefixes.flatMap(\.values) {
                records.append((String(rawBytes: mark + key), value))
            }
        }
        try cache?.write(records)
    }
}
