import EtcdWire
import KVClient

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// A subscriber's view of a range: the stable values, overlaid with the staged values of the
/// rollouts that target it. Performs no I/O.
struct SubscriberView {
    private struct Running {
        var rollout: Rollout
        /// The mod revision of the rollout's key, which failure reports refer to.
        var revision: Int64
    }

    private let subscriber: Subscriber
    private let range: KeyRange
    private var stable: [Data: Etcd.KeyValue] = [:]
    private var rollouts: [[UInt8]: Running] = [:]
    private var values: [Data: Etcd.KeyValue] = [:]
    private var failures: [Data: RolloutFailure] = [:]
    /// The keys that may have changed since the last call of `takeChanges`.
    private var touched: Set<Data> = []
    /// The view at the last call of `takeChanges`.
    private var seen: [Data: Etcd.KeyValue] = [:]
    /// Whether there were stable values at that call.
    private(set) var hadStableValues: Bool = false
    private var newestValue: Int64 = 0
    /// The stable values are at least as new as this revision.
    private(set) var revision: Int64 = 0

    init(_ subscriber: Subscriber, _ range: KeyRange) {
        self.subscriber = subscriber
        self.range = range
    }

    // MARK: - Updates

    /// Replaces the stable values with those read at a revision.
    mutating func replaceStable(with pairs: [Etcd.KeyValue], revision: Int64) {
        touched.formUnion(stable.keys)
        stable = Dictionary(
            pairs.filter { !Self.isReport($0.key) }.map { ($0.key, $0) }
        ) { _, newer in newer }
        touched.formUnion(stable.keys)
        self.revision = revision
    }

    /// Applies changes of stable values, and skips those that the last read already included.
    mutating func applyStable(_ events: [Etcd.Event]) {
        for event in events
        where event.kv.modRevision > revision && !Self.isReport(event.kv.key) {
            stable[event.kv.key] = event.type == .put ? event.kv : nil
            touched.insert(event.kv.key)
        }
        revision = max(revision, events.last?.kv.modRevision ?? 0)
    }

    /// Status reports are not configuration. Otherwise a subscriber of all keys would respond to
    /// its own report with another one, endlessly.
    private static func isReport(_ key: Data) -> Bool { key.starts(with: ReservedKeys.instances) }

    mutating func replaceRollouts(with pairs: [Etcd.KeyValue]) {
        touched.formUnion(values.keys)
        rollouts = [:]
        values = [:]
        failures = [:]
        for pair in pairs { take(pair) }
    }

    /// Applies changes of rollout keys. Returns true if a rollout ended: only a later read of the
    /// stable values shows whether it was promoted.
    mutating func applyRollouts(_ events: [Etcd.Event]) -> Bool {
        var hasEnded = false
        for event in events {
            guard event.type != .put else {
                take(event.kv)
                continue
            }
            switch Rollout.Place(event.kv.key) {
            case .record(let prefix):
                touchValues()
                if rollouts.removeValue(forKey: prefix) != nil { hasEnded = true }
            case .value(let key):
                values[Data(key)] = nil
                touched.insert(Data(key))
            case .refusal:
                touchValues()
                failures[event.kv.key] = nil
            case nil: break
            }
        }
        return hasEnded
    }

    private mutating func take(_ pair: Etcd.KeyValue) {
        switch Rollout.Place(pair.key) {
        case .record(let prefix):
            touchValues()
            rollouts[prefix] = Rollout(prefix: prefix, stored: [UInt8](pair.value))
                .map { Running(rollout: $0, revision: pair.modRevision) }
        case .value(let key):
            var value = pair
            value.key = Data(key)
            values[value.key] = value
            touched.insert(value.key)
        case .refusal:
            touchValues()
            failures[pair.key] = RolloutFailure(stored: [UInt8](pair.value))
        case nil: break
        }
    }

    private mutating func touchValues() { touched.formUnion(values.keys) }

    // MARK: - The effective view

    private func isTargeted(by rollout: Rollout) -> Bool {
        !rollout.isDraft && rollout.target.includes(subscriber, salt: rollout.salt)
    }

    private func hasValues(from rollout: Rollout) -> Bool {
        values.keys.contains { $0.starts(with: rollout.prefix) && range.contains([UInt8]($0)) }
    }

    /// Whether a failure report could change the view.
    var dependsOnFailures: Bool {
        rollouts.values.map(\.rollout).contains {
            $0.stopsOnFailure && isTargeted(by: $0) && hasValues(from: $0)
        }
    }

    private func isRunning(_ running: Running) -> Bool {
        isTargeted(by: running.rollout)
            && !(running.rollout.stopsOnFailure
                && failures.values.contains { $0.rollout == running.revision })
    }

    private func pair(_ key: Data) -> Etcd.KeyValue? { stagedPair(key) ?? stable[key] }

    private func stagedPair(_ key: Data) -> Etcd.KeyValue? {
        guard let value = values[key], range.contains([UInt8](key)),
            let running = rollouts.values.first(where: { key.starts(with: $0.rollout.prefix) }),
            isRunning(running)
        else { return nil }
        return value
    }

    var stagedKeys: StagedKeys {
        var keys = StagedKeys()
        for pair in values.keys.compactMap(stagedPair) {
            keys.all.insert(Array(pair.key))
            if pair.value != stable[pair.key]?.value { keys.changed.insert(Array(pair.key)) }
        }
        keys.rollouts = visibleRollouts.map(\.revision).sorted()
        return keys
    }

    /// The changes of all published rollouts in the range, also of those for other subscribers.
    var stagedChanges: [StagedChange] {
        let published: [Running] = rollouts.values.filter { !$0.rollout.isDraft }
        return published.sorted { $0.revision < $1.revision }.compactMap { running in
            var change = StagedChange(rollout: running.revision, isSelected: isRunning(running))
            for (key, pair) in values
            where key.starts(with: running.rollout.prefix) && range.contains(Array(key)) {
                change.staged[Array(key)] = Array(pair.value)
                change.stable.updateValue(stable[key].map { Array($0.value) }, forKey: Array(key))
            }
            return change.staged.isEmpty ? nil : change
        }
    }

    /// If the view has staged values and no stable ones, when the first was staged.
    var stagedAloneSince: Int64? {
        stable.isEmpty ? values.keys.compactMap(stagedPair).map(\.modRevision).min() : nil
    }

    /// Whether there is any rollout.
    var hasRollouts: Bool { !rollouts.isEmpty }

    /// The rollouts that contribute values to the view.
    var visibleRollouts: Set<DeliveredRollout> {
        Set(
            rollouts.values.filter { isRunning($0) && hasValues(from: $0.rollout) }
                .map { DeliveredRollout(prefix: $0.rollout.prefix, revision: $0.revision) })
    }

    /// The revision of the newest value or rollout that was visible, or of the stable values if
    /// that is higher. A widened or retried rollout thus arrives with a revision of its own, and a
    /// report on the stable values before it is not taken for one on the staged values.
    var newestRevision: Int64 { max(revision, newestValue) }

    /// Returns the changes since the last call, sorted by key. A value that only moved from staged
    /// to stable is unchanged, so targeted subscribers do not notice a promotion.
    ///
    /// - Parameter withRewrites: whether a write of an equal value counts, including a promotion.
    mutating func takeChanges(withRewrites: Bool = false) -> [Etcd.Event] {
        hadStableValues = !stable.isEmpty
        var events: [Etcd.Event] = []
        for key in touched.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            let old = seen[key]
            let new = pair(key)
            seen[key] = new
            newestValue = max(newestValue, new?.modRevision ?? 0)
            let isRewritten: Bool = withRewrites && old?.modRevision != new?.modRevision
            guard old?.value != new?.value || isRewritten else { continue }
            var event = Etcd.Event()
            if let new {
                event.kv = new
            } else {
                event.type = .delete
                event.kv.key = key
                event.kv.modRevision = revision
            }
            events.append(event)
        }
        if !events.isEmpty {
            newestValue = max(newestValue, visibleRollouts.map(\.revision).max() ?? 0)
        }
        touched = []
        return events
    }

    /// All visible pairs, sorted by key.
    mutating func all() -> [Etcd.KeyValue] {
        _ = takeChanges()
        return seen.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }
}

extension KeyRange {
    package func contains(_ key: [UInt8]) -> Bool {
        switch self {
        case .key(let only): key == only
        case .prefix(let prefix): key.starts(with: prefix)
        case .from(let first), .range(let first, [0]): !key.lexicographicallyPrecedes(first)
        case .range(let first, let end):
            !key.lexicographicallyPrecedes(first) && key.lexicographicallyPrecedes(end)
        }
    }
}
