import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletRollingCore

/// What the store knows about readers: their statuses and traces, the applications' turns, and the canary
/// rollouts. A user may be allowed to read only some of these ranges.
package struct ReaderRecords: Sendable {
    /// A named reader's status or trace.
    package struct Stored: Sendable {
        package let status: SubscriberStatus
        package let lease: Int64
        let traceKey: Data
        let created: Int64
        let written: Int64

        init(_ status: SubscriberStatus, in pair: Etcd.KeyValue) {
            self.status = status
            lease = pair.lease
            traceKey = Data(status.traceKey)
            created = pair.createRevision
            written = pair.modRevision
        }
    }

    package static let statusRange: KeyRange = .prefix(ReservedKeys.instances)
    package static let applicationRange: KeyRange = .prefix(ApplicationKeys.root)
    package static let rolloutRange: KeyRange = .prefix(ReservedKeys.rollouts)

    package static let allRanges: [KeyRange] = [statusRange, applicationRange, rolloutRange]

    /// By name.
    package private(set) var applications: [String: Application] = [:]
    private var running: [Data: Stored] = [:]
    private var traces: [Data: Stored] = [:]
    private var rolloutPairs: [Data: Etcd.KeyValue] = [:]
    /// The revision as of which each range is known.
    private(set) var revisions: [KeyRange: Int64] = [:]

    package init() {}

    /// Reads some of the ranges once.
    package init(of ranges: [KeyRange], in store: any KeyStore) async throws(KVClientError) {
        for range in ranges { replace(range, with: try await store.state(of: range)) }
    }

    // MARK: - Updates

    package mutating func replace(
        _ range: KeyRange, with state: (pairs: [Etcd.KeyValue], revision: Int64)
    ) {
        func isKept(_ key: some Sequence<UInt8>) -> Bool { !range.contains(Array(key)) }
        applications = applications.filter { isKept(ApplicationKeys.root + "\($0.key)/".utf8) }
        running = running.filter { isKept($0.key) }
        traces = traces.filter { isKept($0.key) }
        rolloutPairs = rolloutPairs.filter { isKept($0.key) }
        for pair in state.pairs { take(pair, exists: true, at: state.revision) }
        revisions[range] = state.revision
    }

    mutating func apply(_ events: [Etcd.Event], in range: KeyRange) {
        for event in events {
            take(event.kv, exists: event.type == .put, at: event.kv.modRevision)
            revisions[range] = event.kv.modRevision
        }
    }

    private mutating func take(_ pair: Etcd.KeyValue, exists: Bool, at revision: Int64) {
        if pair.key.starts(with: ReservedKeys.rollouts) {
            rolloutPairs[pair.key] = exists ? pair : nil
        } else if let app = ApplicationKeys(owning: pair.key) {
            app.decode(pair, exists: exists, into: &applications[app.name, default: Application()])
            applications[app.name]?.revision = revision
        } else {
            // A deletion has no value, so it is neither.
            running[pair.key] = SubscriberStatus(pair).map { Stored($0, in: pair) }
            traces[pair.key] = SubscriberStatus(trace: pair).map { Stored($0, in: pair) }
        }
    }

    // MARK: - Contents

    package func has(_ range: KeyRange) -> Bool { revisions[range] != nil }

    package var rollouts: [StoredRollout] {
        StoredRollout.all(
            in: rolloutPairs.values.sorted { $0.key.precedes($1.key) },
            at: revisions[Self.rolloutRange] ?? 0)
    }

    /// The rollouts whose staged values are in effect.
    var activeRollouts: [StoredRollout] { rollouts.filter { !$0.rollout.isDraft && !$0.isStopped } }

    /// In no particular order.
    package var statuses: some Collection<Stored> { running.values }

    /// The traces of the named readers that have vanished without leaving. A process is alive while any
    /// of its traces has a status.
    package var lostTraces: [Stored] {
        guard !traces.isEmpty else { return [] }
        let present: Set<Data> = Set(running.values.map(\.traceKey))
        let alive: Set<Int64> = Set(
            traces.filter { present.contains($0.key) }.map(\.value.lease))
        return traces.values.filter { !alive.contains($0.lease) }
    }
}
