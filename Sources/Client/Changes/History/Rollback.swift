import EtcdWire
import FoundationEssentials
import KVClient
import MartletSettings

/// Brings keys back to their state at a revision.
package struct Rollback {
    package private(set) var plan: ChangePlan
    package let target: PastState
    /// The revision that the plan starts from.
    package let revision: Int64
    /// Whether keys differ that the plan leaves alone.
    package let skipsKeys: Bool

    /// Skips the keys that are or were attached to a lease, because their lifetime belongs to a process.
    ///
    /// - Parameter resolve: returns the revision to go back to.
    package init(
        of selection: Selection, _ session: ChangeSession,
        to resolve: (HistoryReader) async throws -> Int64
    ) async throws {
        let subtree = Subtree(text: selection.text)
        var reader = try await HistoryReader(session, subtree)
        target = try await reader.state(at: try await resolve(reader))
        revision = reader.revision
        let present: PastState = try await reader.state(at: revision)
        let whole = StateDifference(from: present, to: target)
        let leased: [Data] = whole.items.filter(\.isLeased).map(\.key)
        skipsKeys = !leased.isEmpty || !whole.unknown.isEmpty
        if !leased.isEmpty {
            let names: String = Words.list(leased.map(\.quoted))
            session.console.note("skipped keys that are attached to a lease: \(names)")
        }
        plan = ChangePlan(
            restoring: .init(items: whole.items.filter { !$0.isLeased }, unknown: whole.unknown))
        plan.decidedKeys = .ranges(subtree.ranges) { [leased = Set(leased)] in !leased.contains($0)
        }
        plan.question = "Roll back to revision \(target.revision)"
        guard plan.operations.isEmpty else { return }
        if present.pairs.isEmpty {
            session.note(hint: await SlashHint(session.store).hint(forHistoryOf: subtree))
        }
        // An earlier run may have written the values that a wait is for.
        plan.awaited = {
            let permanent: [Etcd.KeyValue] = present.pairs.filter {
                $0.lease == 0 && !$0.key.starts(with: ReservedKeys.start)
            }
            return .keys(Dictionary(permanent.map { ($0.key, $0.value) }) { $1 })
        }
    }

    /// What a rollback to a compacted revision cannot know; nil for any other.
    package var caveat: String? {
        guard target.isReconstructed else { return nil }
        let values: String =
            target.unknown.isEmpty
            ? "" : ", nor the old state of \(Words.count(target.unknown.count, "skipped key"))"
        return "it is not known whether revision \(target.revision) had further keys\(values); "
            + "compare with a backup of that time"
    }
}
