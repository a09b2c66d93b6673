/// The `X-Consul-Index` of KV reads.
///
/// Invariant: a result is the state of its selection at its index. The index moves only when the
/// selection changes. That follows from the results themselves, so it needs no tombstones, and a
/// watch that lags cannot attach an old index to a new result.
struct KVIndex {
    private struct Tracked {
        /// Every put raises the newest revision, and every delete without one lowers the count.
        var count: Int
        var newestRevision: Int64
        var index: Int64
        var readRevision: Int64
        /// Reveals a key that was created and deleted between two reads, which another agent may
        /// have returned.
        var eventRevision: Int64 = 0
    }

    /// Above this number of selections, all are dropped, which costs their clients one needless
    /// response.
    private static let maxSelections: Int = 20_000

    private var tracked: [KVSelection: Tracked] = [:]
    private var prefixLengths: Set<Int> = []

    mutating func index(of snapshot: KVSnapshot, _ selection: KVSelection) -> Int64 {
        let newest = snapshot.entries.lazy.map(\.pair.modRevision).max() ?? 0
        var next = Tracked(
            count: snapshot.entries.count, newestRevision: newest, index: snapshot.revision,
            readRevision: snapshot.revision)
        if let last = tracked[selection] {
            let isSame = last.count == next.count && last.newestRevision == newest
            // Reads can finish out of order.
            guard snapshot.revision >= last.readRevision else {
                return isSame ? min(last.index, snapshot.revision) : snapshot.revision
            }
            next.eventRevision = last.eventRevision
            if isSame {
                let event = last.eventRevision <= snapshot.revision ? last.eventRevision : 0
                next.index = max(last.index, event)
            }
        } else if tracked.count >= Self.maxSelections {
            reset()
        }
        // Patroni compares a key's `ModifyIndex` with the index of the response.
        if selection.kind == .key, next.count == 1 { next.index = newest }
        tracked[selection] = next
        note(selection)
        return next.index
    }

    /// Makes `changed` report a selection whose first read has not finished.
    mutating func note(_ selection: KVSelection) {
        if selection.kind != .key { prefixLengths.insert(selection.key.count) }
    }

    /// Returns the selections that a change of the key may affect.
    mutating func changed(_ key: [UInt8], at revision: Int64) -> [KVSelection] {
        var selections = [KVSelection(key: key, kind: .key)]
        for length in prefixLengths where length <= key.count {
            let prefix = Array(key.prefix(length))
            selections += [
                KVSelection(key: prefix, kind: .tree), KVSelection(key: prefix, kind: .names),
            ]
        }
        for selection in selections { tracked[selection]?.eventRevision = revision }
        return selections
    }

    mutating func reset() { tracked = [:] }
}
