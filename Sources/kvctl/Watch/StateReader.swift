import FoundationEssentials
import KVClient

/// Reads a whole watched range, and reports its differences from the last known state.
struct StateReader {
    /// The number of attempts if the revision is compacted during a read.
    private static let tries = 5
    private static let pauseAfterFailure = Duration.milliseconds(500)

    private let client: KVClient
    private let range: KeyRange
    private var tracker = KeyTracker()

    init(_ client: KVClient, _ range: KeyRange) {
        self.client = client
        self.range = range
    }

    /// The changes since the last time, as events, and the revision that was read.
    mutating func read() async throws -> ChangeBatch {
        var triesLeft = Self.tries
        while true {
            var pairs: [Etcd.KeyValue] = []
            triesLeft -= 1
            do {
                let revision = try await client.scan(range) { pairs += $0 }
                return tracker.replace(with: pairs, revision: revision)
            } catch let error as KVClientError
                where error.kind == .refused(.outOfRange) && triesLeft > 0
            {
                // The revision was compacted, or the cluster rebuilt, between two pages. Start
                // again at the latest revision.
                continue
            }
        }
    }

    /// Like `read`, but retries transient failures, so that the watch survives server restarts.
    mutating func readPersistently() async throws -> ChangeBatch {
        var hasComplained = false
        while true {
            do {
                return try await read()
            } catch {
                guard let failure = error as? KVClientError, failure.isRetryable else {
                    throw error
                }
                if !hasComplained { Output.printError("\(failure); retrying") }
                hasComplained = true
                try await Task.sleep(for: Self.pauseAfterFailure)
            }
        }
    }

    /// Call after a cluster rebuild, when equal revisions no longer imply equal values.
    mutating func invalidate() {
        tracker.invalidate()
    }

    /// Records the events that the watch delivered.
    mutating func follow(_ events: [Etcd.Event]) {
        tracker.follow(events)
    }
}

/// Tracks the existing keys, so that a deletion is detected even if its event was compacted.
struct KeyTracker {
    private var modRevisions: [Data: Int64] = [:]

    /// Marks every known key as changed for the next `replace`.
    mutating func invalidate() {
        for key in modRevisions.keys { modRevisions[key] = 0 }
    }

    mutating func follow(_ events: [Etcd.Event]) {
        for event in events {
            switch event.type {
            case .put: modRevisions[event.kv.key] = event.kv.modRevision
            case .delete, .UNRECOGNIZED: modRevisions[event.kv.key] = nil
            }
        }
    }

    /// Replaces the state, and returns the differences as events in revision order.
    mutating func replace(with pairs: [Etcd.KeyValue], revision: Int64) -> ChangeBatch {
        var vanished = modRevisions
        var events: [Etcd.Event] = []
        for pair in pairs {
            if vanished.removeValue(forKey: pair.key) == pair.modRevision { continue }
            modRevisions[pair.key] = pair.modRevision
            var event = Etcd.Event()
            event.type = .put
            event.kv = pair
            events.append(event)
        }
        events.sort { $0.kv.modRevision < $1.kv.modRevision }
        for key in vanished.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            modRevisions[key] = nil
            var event = Etcd.Event()
            event.type = .delete
            event.kv.key = key
            // The deletion's revision is compacted, so use the revision of the read.
            event.kv.modRevision = revision
            events.append(event)
        }
        return ChangeBatch(events: events, revision: revision)
    }
}
