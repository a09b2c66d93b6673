import FoundationEssentials
import KVClient
import MartletChanges

/// Tracks the existing keys, so that a deletion is detected even if its event was compacted.
struct KeyTracker {
    private var fingerprints: [Data: Int] = [:]

    /// The value counts too, because a rebuilt cluster uses the same revisions again.
    private static func fingerprint(_ pair: Etcd.KeyValue) -> Int {
        var hasher = Hasher()
        hasher.combine(pair.modRevision)
        pair.value.withUnsafeBytes { hasher.combine(bytes: $0) }
        return hasher.finalize()
    }

    mutating func follow(_ events: [Etcd.Event]) {
        for event in events {
            switch event.type {
            case .put: fingerprints[event.kv.key] = Self.fingerprint(event.kv)
            case .delete, .UNRECOGNIZED: fingerprints[event.kv.key] = nil
            }
        }
    }

    /// Replaces the state, and returns the differences as events in revision order.
    mutating func replace(with pairs: [Etcd.KeyValue], revision: Int64) -> ChangeBatch {
        var vanished = fingerprints
        var events: [Etcd.Event] = []
        for pair in pairs {
            fingerprints[pair.key] = Self.fingerprint(pair)
            if vanished.removeValue(forKey: pair.key) == fingerprints[pair.key] { continue }
            var event = Etcd.Event()
            event.type = .put
            event.kv = pair
            events.append(event)
        }
        events.sort { $0.kv.modRevision < $1.kv.modRevision }
        for key in vanished.keys.sorted(by: { $0.precedes($1) }) {
            fingerprints[key] = nil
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
