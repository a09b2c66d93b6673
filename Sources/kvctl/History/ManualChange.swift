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

    /// - Parameter changes: those of one revision, at least one.
    init(_ changes: [Etcd.ChangeRecord]) { self.changes = changes }

    var note: Etcd.ChangeNote { changes[0].note }

    var revisions: ClosedRange<Int64> {
        changes[changes.count - 1].kv.modRevision...changes[0].kv.modRevision
    }

    /// The changes without the records of rollouts, which `kvctl rollout` manages.
    var revertible: [Etcd.ChangeRecord] {
        changes.filter { !$0.kv.key.starts(with: ReservedKeys.rollouts) }
    }

    /// The latest manual change of a value in these ranges; nil if none is retained.
    static func latest(
        in ranges: [KeyRange], _ client: KVClient
    ) async throws(KVClientError) -> ManualChange? {
        var log = ChangeLog(client, ranges: ranges)
        var latest: ManualChange?
        var strangers = 0
        while let changes = try await log.nextRevision() {
            if latest == nil {
                guard !changes[0].note.automatic, !changes.allSatisfy(\.keptValue) else { continue }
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
        var other = earlier[0].note
        other.time = note.time
        guard other == note, !note.address.isEmpty, isClose(to: earlier) else { return false }
        let all = changes + earlier
        let bytes = all.reduce(0) { $0 + $1.kv.key.count + $1.kv.value.count }
        guard all.count > Self.batchKeys || bytes > Self.batchBytes else { return false }
        let keys = Set(earlier.map(\.kv.key))
        guard !changes.contains(where: { keys.contains($0.kv.key) }) else { return false }
        changes = all
        return true
    }
}

extension Etcd.ChangeRecord {
    /// Whether it wrote the value that the key already had.
    fileprivate var keptValue: Bool { hasPrevKv && kv.version > 0 && prevKv.value == kv.value }
}
