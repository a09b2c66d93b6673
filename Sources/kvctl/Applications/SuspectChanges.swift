import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletRollingCore
import MartletSettings

/// Selects the changes under one prefix that a failed instance has applied.
struct SuspectChanges {
    private let prefix: Application.Prefix
    /// The last revision with good values.
    private let after: Int64
    private let through: Int64
    private let ignored: Set<Data>

    /// Nil if the prefix has no part in what has stopped the application's change.
    private init?(under prefix: Application.Prefix, _ state: Application) {
        guard let proven = state.startingPoint(of: prefix)?.revision, proven > 0 else { return nil }
        self.prefix = prefix
        let held: [Application.Instance] = state.statuses.filter {
            $0.reason != nil && $0.reads(prefix)
        }
        // Invalid values have no failure record, and are newer than any that is left.
        if let instance = held.first(where: { $0.invalid == true || state.failure == nil }) {
            after = proven
            through = instance.seen ?? state.revision
            ignored = Set(instance.ignored ?? [])
        } else if let failure = state.failure, failure.prefixes?.contains(prefix) != false {
            after = max(proven, failure.goodRevision)
            through = failure.revision
            ignored = Set(failure.ignored ?? [])
        } else {
            return nil
        }
    }

    /// The changes that may have stopped an application, in the order in which to revert them.
    static func explain(
        _ state: Application, under prefixes: [Application.Prefix], _ client: KVClient,
        _ globals: GlobalOptions
    ) async -> [FailedChange] {
        guard state.stopReason != nil else { return [] }
        let selections: [SuspectChanges] = prefixes.compactMap { SuspectChanges(under: $0, state) }
        var suspects: [KeyChanges.Transition] = []
        for selection in selections {
            do {
                suspects += try await selection.read(client)
            } catch {
                let name: String = String(rawBytes: selection.prefix).shellQuoted
                Output.note("kvctl: cannot list the changes of \(name): \(error)")
            }
        }
        suspects.sort { $0.pair.modRevision < $1.pair.modRevision }
        let ignored: Set<Data> = Set(selections.flatMap(\.ignored))
        var changes: [FailedChange] = []
        for command in KeyChanges.commands(in: suspects) {
            let change = await FailedChange(command, under: prefixes, client, globals) { key in
                !ignored.contains(key) && state.proven.keys.contains { key.starts(with: $0) }
            }
            changes.append(change)
        }
        return FailedChange.inUndoOrder(changes)
    }

    private func read(_ client: KVClient) async throws -> [KeyChanges.Transition] {
        let all: KeyChanges = try await KeyChanges.read(client, .prefix([UInt8](prefix)))
        return Dictionary(grouping: all.changes, by: \.pair.key).values.flatMap(suspects)
    }

    /// Selects among one key's changes. An expiry cannot be undone, but the `put --ttl` that replaced
    /// a permanent value can.
    private func suspects(in changes: [KeyChanges.Transition]) -> [KeyChanges.Transition] {
        let suspects: [KeyChanges.Transition] = Self.inEffect(changes.filter(wasApplied))
        guard let last = suspects.last, last.isDeletion, last.note?.automatic != false,
            let expired = last.replaced, expired.lease != 0,
            let put = changes.last(where: {
                $0.pair.createRevision == expired.createRevision && $0.replaced?.lease == 0
            }), put.note?.automatic == false
        else { return suspects }
        return suspects.filter { $0.pair.modRevision < put.pair.modRevision } + [put]
    }

    private func wasApplied(_ change: KeyChanges.Transition) -> Bool {
        after < change.pair.modRevision && change.pair.modRevision <= through
            && !ignored.contains(change.pair.key)
    }

    /// Omits those of one key's changes that a later one has taken back, and that later one.
    private static func inEffect(_ changes: [KeyChanges.Transition]) -> [KeyChanges.Transition] {
        var inEffect: [KeyChanges.Transition] = []
        for change in changes {
            inEffect.append(change)
            let start: Int? = inEffect.firstIndex {
                !$0.hasUnknownPast && $0.before == change.after
            }
            if let start { inEffect.removeSubrange(start...) }
        }
        return inEffect
    }
}
