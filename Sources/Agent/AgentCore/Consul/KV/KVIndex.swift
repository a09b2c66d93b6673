/// The `X-Consul-Index` of KV reads.
///
/// Invariant: a result is the state of its selection at its index. The index moves only when the
/// selection changes. That follows from the results themselves, so it needs no tombstones, and a
/// watch that lags cannot attach an old index to a new result.
struct KVIndex {
    /// Differs between two results of a selection if their entries do.
    private struct Fingerprint: Equatable {
        /// Every put raises the newest revision, and every delete without one lowers the count.
        let count: Int
        let newestRevision: Int64
        /// A hash of the staged entries, which appear and disappear without a new mod revision,
        /// and of the holders, whose changes a staged entry hides.
        let staged: Int

        init(_ snapshot: KVSnapshot) {
            count = snapshot.entries.count + snapshot.skippedCount
            newestRevision = snapshot.entries.reduce(snapshot.newestRevision) {
                max($0, $1.pair.modRevision)
            }
            var hasher = Hasher()
            for pair in snapshot.staged.pairs {
                hasher.combine([UInt8](pair.key))
                hasher.combine(pair.modRevision)
            }
            if !snapshot.staged.pairs.isEmpty {
                for entry in snapshot.entries { hasher.combine(entry.lock.holder) }
            }
            staged = hasher.finalize()
        }
    }

    private struct Tracked {
        var fingerprint: Fingerprint
        var index: Int64
        var readRevision: Int64
    }

    /// Above this number of selections, all are dropped, which costs their clients one needless
    /// response.
    private static let maxSelections: Int = 20_000

    private var tracked: [KVSelection: Tracked] = [:]
    private var prefixLengths: Set<Int> = []
    private let servesRollouts: Bool

    init(servesRollouts: Bool = false) { self.servesRollouts = servesRollouts }

    /// Whether two results of a selection have the same entries.
    static func areEqual(_ one: KVSnapshot, _ other: KVSnapshot) -> Bool {
        Fingerprint(one) == Fingerprint(other)
    }

    mutating func index(of snapshot: KVSnapshot, _ selection: KVSelection) -> Int64 {
        let current: Int64 = Self.currentIndex(of: snapshot, selection)
        var next = Tracked(
            fingerprint: Fingerprint(snapshot), index: current, readRevision: snapshot.revision)
        let last: Tracked? = tracked[selection]
        let isSame: Bool = last?.fingerprint == next.fingerprint
        if let last {
            // Reads can finish out of order.
            guard snapshot.revision >= last.readRevision else {
                return isSame ? min(last.index, current) : current
            }
            if isSame { next.index = last.index }
        } else if tracked.count >= Self.maxSelections {
            reset()
        }
        if selection.kind == .key, next.fingerprint.count == 1 {
            let modified = next.fingerprint.newestRevision
            let previous = last?.index ?? 0
            if isSame {
                next.index = previous
            } else if snapshot.staged.pairs.isEmpty, !servesRollouts || modified > previous {
                // Patroni compares a key's `ModifyIndex` with the index of the response. Only a
                // rollout, whose end restores an older value, needs a higher index.
                next.index = modified
            }
        }
        tracked[selection] = next
        note(selection)
        return next.index
    }

    /// The newest mod revision in the last result of a selection; 0 if it is unknown.
    func newestRevision(of selection: KVSelection) -> Int64 {
        tracked[selection]?.fingerprint.newestRevision ?? 0
    }

    /// The index of a snapshot for a client that has another result with a higher index than the one
    /// from `index(of:)`.
    mutating func raise(to snapshot: KVSnapshot, _ selection: KVSelection) -> Int64 {
        let current: Int64 = Self.currentIndex(of: snapshot, selection)
        if let last = tracked[selection], last.fingerprint == Fingerprint(snapshot) {
            tracked[selection]?.index = max(last.index, current)
        }
        return current
    }

    /// The highest index that a snapshot can have. A staged key never gets the mod revision of its
    /// stable value, because that can be its index after the rollout.
    private static func currentIndex(of snapshot: KVSnapshot, _ selection: KVSelection) -> Int64 {
        let isTaken: Bool = selection.kind == .key && snapshot.hiddenRevision == snapshot.revision
        return isTaken ? snapshot.revision - 1 : snapshot.revision
    }

    /// Makes `selections(containing:)` report a selection whose first read has not finished.
    mutating func note(_ selection: KVSelection) {
        if selection.kind == .tree || selection.kind == .names {
            prefixLengths.insert(selection.key.count)
        }
    }

    /// The selections that a change of a key may affect.
    func selections(containing key: [UInt8]) -> [KVSelection] {
        var selections = [KVSelection(key: key, kind: .key)]
        for length in prefixLengths where length <= key.count {
            let prefix = Array(key.prefix(length))
            selections += [
                KVSelection(key: prefix, kind: .tree), KVSelection(key: prefix, kind: .names),
            ]
        }
        return selections
    }

    mutating func reset() { tracked = [:] }
}
