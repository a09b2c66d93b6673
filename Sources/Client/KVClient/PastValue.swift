import EtcdMessages

/// The state of a key at a past revision.
package enum PastValue: Equatable {
    case absent
    case value(Etcd.KeyValue)
    /// An automatic change has replaced the value, and it was not retained.
    case unknown

    /// Reconstructs a key's state at a compacted revision.
    ///
    /// - Parameters:
    ///   - changes: the key's change history, newest first.
    ///   - present: the key's current state.
    package init(
        at revision: Int64, _ changes: some BidirectionalCollection<Etcd.ChangeRecord>,
        present: Etcd.KeyValue?
    ) {
        if let present, present.modRevision <= revision {
            self = .value(present)
            return
        }
        let earlier = changes.first { $0.kv.modRevision <= revision }
        if let earlier, earlier.kv.modRevision == revision {
            self = earlier.kv.version == 0 ? .absent : .value(earlier.kv)
            return
        }
        if let later = changes.last(where: { $0.kv.modRevision > revision }) {
            self = Self.value(at: revision, between: earlier, and: later)
            return
        }
        guard let present else {
            // A recorded deletion still holds. Otherwise the key was deleted at an unknown
            // revision.
            self = earlier?.kv.version == 0 ? .absent : .unknown
            return
        }
        self = Self.value(between: earlier, and: present)
    }

    /// The state between a recorded change and a later, unrecorded one.
    private static func value(
        between earlier: Etcd.ChangeRecord?, and next: Etcd.KeyValue
    ) -> PastValue {
        // A deleted key may have been recreated and deleted again.
        guard let earlier, earlier.kv.version > 0 else { return .unknown }
        // The recorded value is valid only if `next` directly replaced it.
        let isNext =
            next.createRevision == earlier.kv.createRevision
            && next.version == earlier.kv.version + 1
        return isNext ? .value(earlier.kv) : .unknown
    }

    /// The state before a recorded change, which records the value that it replaced.
    private static func value(
        at revision: Int64, between earlier: Etcd.ChangeRecord?, and later: Etcd.ChangeRecord
    ) -> PastValue {
        switch later.previousRevision {
        case 0: .absent
        case let previous where previous > 0 && previous <= revision:
            if later.hasPrevKv {
                .value(later.prevKv)
            } else if let earlier, earlier.kv.modRevision == later.previousRevision {
                earlier.kv.version > 0 ? .value(earlier.kv) : .absent
            } else {
                // The change created the key, or its previous value was not retained.
                later.kv.version == 1 ? .absent : .unknown
            }
        default: later.hasPrevKv ? value(between: earlier, and: later.prevKv) : .unknown
        }
    }
}

extension KVClient {
    /// Finds a key's state at a compacted revision.
    package func pastValue(of key: String, at revision: Int64) async throws(KVClientError)
        -> PastValue
    {
        let present: Etcd.KeyValue? = try await get(key)
        if let present, present.modRevision <= revision { return .value(present) }
        let events: [Etcd.Event] = try await history(of: key).events
        if let last = events.last(where: { $0.kv.modRevision <= revision }) {
            return last.type == .put ? .value(last.kv) : .absent
        }
        // etcd has no change history.
        let changes: [Etcd.ChangeRecord] = (try? await changeHistory(of: .key(key)))?.changes ?? []
        return PastValue(at: revision, changes, present: present)
    }
}
