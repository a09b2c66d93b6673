import EtcdWire

/// A view's keys in the order in which etcd stores them: by revision, then by position within it.
///
/// It has the current version of each live key, and the deletions of the view's own revision. That
/// revision is not compacted, so a watch that starts there must receive all of its events.
///
/// It holds references into the view, and copies no key or value.
package struct ExportedChanges {
    private struct Entry {
        /// The view retains the version.
        let version: Unmanaged<VersionStorage>
        /// The revision while the entries are sorted, and then the position within the revision.
        var order: Int64
    }

    /// The peak memory for each key: its entry, and half as much again for the sort.
    package static let bytesPerKey: Int = MemoryLayout<Entry>.stride * 3 / 2

    private let view: StoreView
    private var entries: [Entry] = []

    /// Scans and sorts the whole view, so it must not run on the event loop.
    package init(_ view: StoreView) {
        self.view = view
        var newest: [Entry] = []
        entries.reserveCapacity(view.liveKeyCount)
        view.tree.scan(.everything) { version in
            if version.modRevision == view.revision {
                newest.append(
                    Entry(version: .passUnretained(version), order: Int64(version.subRevision)))
            } else if !version.isTombstone {
                entries.append(Entry(version: .passUnretained(version), order: version.modRevision))
            }
            return true
        }
        entries.sort { $0.order < $1.order }
        // An import loses the positions within older revisions, so number them anew.
        var revision: Int64 = 0
        var position: Int64 = 0
        for index in entries.indices {
            position = entries[index].order == revision ? position + 1 : 0
            revision = entries[index].order
            entries[index].order = position
        }
        entries += newest.sorted { $0.order < $1.order }
    }

    package var count: Int { entries.count }

    /// Returns where etcd stores a change.
    package func place(of index: Int) -> (revision: Int64, position: Int64, isDeletion: Bool) {
        withVersion(index) { ($0.modRevision, entries[index].order, $0.isTombstone) }
    }

    /// Returns the number of bytes that `appendKeyValue` appends.
    package func keyValueSize(of index: Int) -> Int {
        withVersion(index) {
            WireWriter.keyValueSize(
                keyCount: $0.keyLength, valueCount: $0.valueLength, Self.storedNumbers($0))
        }
    }

    /// Appends the fields of a change's `mvccpb.KeyValue`.
    package func appendKeyValue(of index: Int, to out: inout [UInt8]) {
        withVersion(index) { version in
            let numbers: KeyValueNumbers = Self.storedNumbers(version)
            version.withKey { WireWriter.appendPresentBytes(1, $0, to: &out) }
            WireWriter.appendInt64(2, numbers.createRevision, to: &out)
            WireWriter.appendInt64(3, numbers.modRevision, to: &out)
            WireWriter.appendInt64(4, numbers.version, to: &out)
            version.withValue { if !$0.isEmpty { WireWriter.appendPresentBytes(5, $0, to: &out) } }
            WireWriter.appendInt64(6, numbers.lease, to: &out)
        }
    }

    /// etcd stores only the key of a deletion.
    private static func storedNumbers(_ version: VersionStorage) -> KeyValueNumbers {
        version.isTombstone ? KeyValueNumbers() : version.numbers
    }

    private func withVersion<Value>(_ index: Int, _ body: (VersionStorage) -> Value) -> Value {
        defer { withExtendedLifetime(view.lifetime) {} }
        return entries[index].version._withUnsafeGuaranteedRef(body)
    }
}

/// The amounts of a view's state that only Martlet can use.
package struct ExtensionCounts: Equatable, Sendable {
    package var validationRules: Int = 0
    package var changeHistoryRecords: Int = 0
    package var lastWills: Int = 0
    package var pendingConfirmations: Int = 0
}

extension StoreView {
    /// The number of keys that exist at the view's revision. It takes constant time.
    package var liveKeyCount: Int { tree.root.liveCount }

    package var leaseCount: Int { leases.count }

    /// Every lease, by ascending ID.
    package func allLeases() -> [LeaseInfo] { leases.sorted() }

    /// Counts the state of the extensions, which visits all of it.
    package func extensionCounts() -> ExtensionCounts {
        defer { withExtendedLifetime(lifetime) {} }
        var counts = ExtensionCounts()
        tree.scan(KeyRange(prefix: ReservedKeys.rules[...])) { version in
            counts.validationRules += version.liveCount
            return true
        }
        extensionState.changeHistory.tree.scan(.everything) { _ in
            counts.changeHistoryRecords += 1
            return true
        }
        for shard in extensionState.wills.shards {
            counts.lastWills += shard.values.count { $0.transaction != nil }
            counts.pendingConfirmations += shard.values.count { !$0.changes.isEmpty }
        }
        return counts
    }
}
