import KVClient
import KVRollouts
import Logging
import MartletByteCoding
import MartletTextDecoding

/// Watches the prefixes that templates read, without overlap. Each costs one watch, however many
/// templates read it. It runs on its owner's actor.
final class KeyWatches {
    typealias Prefix = [UInt8]

    private struct Follower {
        let task: Task<Void, Never>
        var rebuild: EmptyStoreGuard
    }

    private let client: KVClient
    private let feed: RolloutFeed
    private let log: Logger
    private(set) var cache: KeyCache = KeyCache()
    let reports: RolloutReports
    private var followers: [Prefix: Follower] = [:]
    /// The `EmptyStoreGuard.revision` of each prefix, which is in Base64.
    private var origins: SavedValues
    /// Rises when an operator asks to try denied prefixes again.
    var retryCount: Int = 0

    init(
        _ client: KVClient, _ reports: RolloutReports, origins: SavedValues,
        log: Logger
    ) {
        self.client = client
        self.origins = origins
        self.log = log
        self.reports = reports
        feed = RolloutFeed(client, for: reports.subscriber) {
            log.info("cannot read rollouts, so templates use the stable values: \($0)")
        }
    }

    /// Starts and stops watches, and returns the prefixes that are no longer watched.
    ///
    /// - Parameter start: runs `follow` for a prefix.
    func update(asked: Set<Prefix>, start: (Prefix) -> Task<Void, Never>) -> [Prefix] {
        let needed: Set<Prefix> = cache.prefixesToWatch(for: asked)
        for prefix in needed where followers[prefix] == nil {
            let origin = origins.values[Self.name(of: prefix)].flatMap {
                Int64(String(untrusted: $0))
            }
            followers[prefix] = Follower(
                task: start(prefix), rebuild: EmptyStoreGuard(revision: origin))
        }
        // A watch stops once no template reads its prefix, or a prefix that covers it has been read.
        let ended: [Prefix] = followers.keys.filter { prefix in
            guard !needed.contains(prefix) else { return false }
            return !asked.contains(prefix)
                || needed.contains { prefix.starts(with: $0) && cache.hasRead($0) }
        }
        for prefix in ended {
            followers.removeValue(forKey: prefix)?.task.cancel()
            cache.forget(prefix)
            reports.end(prefix)
            origins.values[Self.name(of: prefix)] = nil
        }
        return ended
    }

    func saveOrigins() { origins.save() }

    func stop() { for follower in followers.values { follower.task.cancel() } }

    private static func name(of prefix: Prefix) -> ExactText { Base64.encode(prefix).exact }

    /// Runs until the task is cancelled.
    ///
    /// - Parameters:
    ///   - need: whether a template waits for the prefix, which is denied.
    ///   - changed: receives each update once the cache has it, with the keys that it has changed.
    nonisolated(nonsending) func follow(
        _ prefix: Prefix, need: () -> DenialRetries.Need,
        changed: (RangeUpdate, _ keys: Set<[UInt8]>, _ isFirst: Bool) -> Void
    ) async {
        guard !Task.isCancelled else { return }
        let range: SubscriberRange = feed.follow(.prefix(prefix), reports: reports.begin(prefix))
        var retries = DenialRetries()
        while let denial = await watch(prefix, range, changed) {
            let start: ContinuousClock.Instant = .now
            let requests: Int = retryCount
            var current: DenialRetries.Need
            repeat {
                guard (try? await Task.sleep(for: retries.nextPause())) != nil else { return }
                current = need()
                retries.report(denial, of: String(untrusted: prefix), current, to: log)
            } while retryCount == requests && !retries.beginRetry(current, after: .now - start)
        }
    }

    /// Runs until the task is cancelled, or returns the denial of the first read.
    nonisolated(nonsending) private func watch(
        _ prefix: Prefix, _ range: SubscriberRange,
        _ changed: (RangeUpdate, Set<[UInt8]>, Bool) -> Void
    ) async -> KVClientError? {
        for await received in range.retryingRejections() {
            guard var rebuild = followers[prefix]?.rebuild else { return nil }
            let updates: [RangeUpdate] = await rebuild.take(received, of: prefix, client)
            // A late update would bring a forgotten prefix back, without a watch.
            guard !Task.isCancelled else { return nil }
            followers[prefix]?.rebuild = rebuild
            origins.values[Self.name(of: prefix)] = rebuild.revision.map { Array("\($0)".utf8) }
            for update in updates {
                let isFirst: Bool = !cache.hasRead(prefix)
                switch update {
                case .state(_, let revision), .changes(_, let revision):
                    reports.recordUpdate(of: prefix, revision: revision)
                case .interrupted(let error)
                where error.kind == .refused(.permissionDenied) && isFirst:
                    if !cache.isDenied(.prefix(prefix)) {
                        changed(update, cache.apply(update, of: prefix), isFirst)
                    }
                    return error
                case .interrupted(let error)
                where !error.isRetryable || error == EmptyStoreGuard.interruption:
                    log.error("cannot watch \(String(untrusted: prefix)): \(error)")
                case .interrupted, .resumed: break
                }
                changed(update, cache.apply(update, of: prefix), isFirst)
            }
        }
        return nil
    }

    /// Whether a prefix stays unread, because the store has lost its keys.
    func isLost(_ prefix: Prefix) -> Bool { followers[prefix]?.rebuild.isHolding == true }
}
