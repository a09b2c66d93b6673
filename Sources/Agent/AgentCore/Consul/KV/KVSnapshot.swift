import FoundationEssentials
import KVClient
import KVRollouts
import MartletConsulRecords

/// What a read selects.
struct KVSelection: Hashable, Sendable {
    enum Kind: CaseIterable, Sendable {
        case key
        case tree
        /// A tree without values.
        case names
        /// The live session whose ID is `key`, or all of them if it is empty.
        case sessions
    }

    let key: [UInt8]
    let kind: Kind
}

/// The result of a read, at one revision.
struct KVSnapshot: Sendable {
    private static let maxSmallCount: Int = 2_000
    private static let maxSmallBytes: Int = 1 << 20

    var entries: [KVEntry]
    var revision: Int64
    /// For a selection of sessions, the decoded `entries`.
    var sessions: [SessionRecord] = []
    /// The number of keys that a listing has left out of `entries`.
    var skippedCount: Int = 0
    /// If it has left any out, the newest mod revision of all its keys.
    var newestRevision: Int64 = 0
    /// The sessions' and agents' keys whose deletion changes the result.
    var livenessKeys: Set<[UInt8]>
    /// The entries that a rollout supplies.
    private(set) var staged = StagedValues(revision: 0)
    /// The newest mod revision of the stable values that `staged` hides.
    private(set) var hiddenRevision: Int64 = 0

    init(entries: [KVEntry], revision: Int64) {
        self.entries = entries
        self.revision = revision
        livenessKeys = []
        for entry in entries {
            if let holder = entry.lock.holder { livenessKeys.formUnion(holder.livenessKeys) }
        }
    }

    /// Whether its encoding would hold up the event loop for more than about a millisecond.
    var isLarge: Bool {
        entries.count > Self.maxSmallCount
            || entries.reduce(0) { $0 + $1.pair.value.count } > Self.maxSmallBytes
    }

    /// Tells the clients on a node that their sessions have ended with its agent. They would
    /// otherwise see themselves as holders until the moment at which their successors start.
    ///
    /// A single key is shown without its holder, which is safe because the lock delay still
    /// excludes others. In a tree, a missing holder would free a semaphore's slot. The holders'
    /// queries, which use `?consistent`, therefore fail instead, while contenders still see the
    /// slot as taken.
    mutating func revealEnds(on node: String, kind: KVSelection.Kind, isConsistent: Bool)
        throws(ConsulError)
    {
        for position in entries.indices {
            guard let holder = entries[position].lock.holder, holder.grace != nil,
                holder.node?.lowercased() == node.lowercased()
            else { continue }
            if kind == .key { entries[position].lock.holder = nil }
            guard kind == .tree, isConsistent else { continue }
            throw ConsulError(
                .internalServerError,
                "the session \(holder.session) has ended with this agent's lease; stop using its "
                    + "locks, and retry in \(KVCommit.graceSeconds) s")
        }
    }

    /// Replaces stable values with staged ones. These have no flags, as after their promotion.
    mutating func overlay(_ values: StagedValues) {
        guard !values.pairs.isEmpty else { return }
        staged = values
        var stable = Dictionary(entries.map { ($0.pair.key, $0) }) { $1 }
        hiddenRevision = values.pairs.compactMap { stable[$0.key]?.pair.modRevision }.max() ?? 0
        for pair in values.pairs { stable[pair.key]?.flags = 0 }
        entries = values.overlay(entries.map(\.pair)).map {
            KVEntry(
                pair: $0, flags: stable[$0.key]?.flags ?? 0,
                lock: stable[$0.key]?.lock ?? LockRecord())
        }
    }
}
