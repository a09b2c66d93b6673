import EtcdWire
import FoundationEssentials
import KVClient

/// The changes of one manual command: one revision, or several if it wrote in batches.
struct ManualChange {
    /// Batches of one command are at most this far apart.
    private static let batchGapMilliseconds: Int64 = 10_000
    /// A command splits its writes only beyond this size, in kvctl and in the web UI.
    private static let batchKeys = 60
    private static let batchBytes = 500_000
    /// Revisions of other clients that are skipped in the search for batches.
    private static let maxInterleaved = 100

    /// Newest revision first.
    private(set) var changes: [Etcd.ChangeRecord]
    private var keys: Set<Data>
    /// Small revisions of the same source, which are batches if a large one precedes them. An import
    /// can end with two: its last files, and its deletions.
    private var undecided: [[Etcd.ChangeRecord]] = []

    /// - Parameter changes: those of one revision, at least one.
    init(_ changes: [Etcd.ChangeRecord]) {
        (self.changes, keys) = (changes, Set(changes.map(\.kv.key)))
    }

    /// Such as `revision 7`.
    var name: String {
        let (first, last): (Int64, Int64) = (revisions.lowerBound, revisions.upperBound)
        return first == last ? "revision \(last)" : "revisions \(first) to \(last)"
    }

    var note: Etcd.ChangeNote { changes[0].note }

    var revisions: ClosedRange<Int64> {
        changes[changes.count - 1].kv.modRevision...changes[0].kv.modRevision
    }

    /// The changes without the records of rollouts, which `kvctl rollout` manages.
    var revertible: [Etcd.ChangeRecord] {
        changes.filter { !$0.kv.key.starts(with: ReservedKeys.rollouts) }
    }

    /// The latest manual change of a value in a log that satisfies a condition; nil if none is retained.
    static func latest(
        in log: inout ChangeLog, where isWanted: (Etcd.ChangeRecord) -> Bool = { _ in true }
    ) async throws(KVClientError) -> ManualChange? {
        var latest: ManualChange?
        var strangers = 0
        while let changes = try await log.nextRevision() {
            if latest == nil {
                guard !changes[0].note.automatic, !changes.allSatisfy(\.keptValue),
                    isWanted(changes[0])
                else { continue }
                latest = ManualChange(changes)
            } else if latest?.absorb(changes) == false {
                // Other clients may have written between two batches.
                strangers += 1
                if strangers > maxInterleaved || latest?.isClose(to: changes) == false { break }
            }
        }
        return latest
    }

    private func isClose(to earlier: [Etcd.ChangeRecord]) -> Bool {
        abs(changes[changes.count - 1].note.time - earlier[0].note.time)
            <= Self.batchGapMilliseconds
    }

    /// Adds an earlier revision if it is another batch of the same command: it came over the same
    /// connection for the same reason, has other keys, and one transaction could not hold both.
    mutating func absorb(_ earlier: [Etcd.ChangeRecord]) -> Bool {
        guard note.hasSameSource(as: earlier[0].note), !note.address.isEmpty, isClose(to: earlier),
            hasNoKey(of: earlier)
        else { return false }
        undecided.append(earlier)
        guard
            changes.count + earlier.count > Self.batchKeys
                || Self.byteCount(changes + earlier) > Self.batchBytes
        else { return false }
        for batch in undecided where hasNoKey(of: batch) {
            changes += batch
            keys.formUnion(batch.map(\.kv.key))
        }
        undecided = []
        return true
    }

    private func hasNoKey(of others: [Etcd.ChangeRecord]) -> Bool {
        !others.contains { keys.contains($0.kv.key) }
    }

    private static func byteCount(_ changes: [Etcd.ChangeRecord]) -> Int {
        changes.reduce(0) { $0 + $1.kv.key.count + $1.kv.value.count }
    }

    /// Whether this change only restores values that another one replaced.
    func reverts(_ other: ManualChange) -> Bool {
        let originals: [Data: Etcd.ChangeRecord] = Dictionary(
            other.changes.map { ($0.kv.key, $0) }, uniquingKeysWith: { $1 })
        return changes.allSatisfy { change in originals[change.kv.key].map(change.reverts) == true }
    }
}

extension Etcd.ChangeNote {
    /// Whether both came over one connection for the same reason.
    func hasSameSource(as other: Etcd.ChangeNote) -> Bool {
        (user, address, reason, automatic) == (
            other.user, other.address, other.reason, other.automatic
        )
    }
}

extension Etcd.ChangeRecord {
    /// Nil for a deletion.
    var newValue: Data? { kv.version > 0 ? kv.value : nil }
    var oldValue: Data? { hasPrevKv ? prevKv.value : nil }

    /// Whether it is the opposite of an earlier change of its key, as far as values are retained.
    func reverts(_ earlier: Etcd.ChangeRecord) -> Bool {
        newValue == earlier.oldValue
            && (oldValue == earlier.newValue || !hasPrevKv && kv.version != 1)
    }

    /// Whether it wrote the value that the key already had.
    fileprivate var keptValue: Bool { hasPrevKv && kv.version > 0 && prevKv.value == kv.value }
}
