import EtcdWire
import FoundationEssentials
import KVClient
import MartletSettings

/// Reverts one change.
///
/// If another client has changed one of the keys since, it refuses, because that write would be lost. It
/// skips the keys that have their old values already, so the undo of a named revision is safe to repeat.
/// Without a revision it never chooses an undo, which would restore the mistake.
package struct Undo {
    package let change: StoredChange
    package private(set) var plan: ChangePlan
    /// The store's revision before the undo.
    package let revision: Int64

    /// The command that reverts one change, for a message.
    package static func command(
        revision: Int64, under prefix: String, inBatches: Bool = false, _ console: any ChangeConsole
    ) -> String {
        console.suggestion(
            "kvctl undo --revision \(revision)" + (prefix.isEmpty ? "" : " " + prefix.shellQuoted)
                + (inBatches ? " --no-atomic" : ""))
    }

    /// - Parameter revision: one of the change's; nil for the latest manual change.
    package init(
        of revision: Int64?, in subtree: Subtree, _ settings: WriteSettings,
        _ session: ChangeSession
    ) async throws {
        let reader = ChangeReader(session: session, subtree: subtree)
        let choice = UndoChoice(reader: reader, allowsBatches: settings.allowsBatches)
        let latest: Int64 = try await session.store.readTogether([]).header.revision
        if let revision, revision > latest {
            throw ChangeError("revision \(revision) is in the future; the latest is \(latest)")
        }
        self.revision = latest
        change = try await choice.change(containing: revision)
        if change.records.allSatisfy({ $0.kv.key.starts(with: ReservedKeys.rollouts) }) {
            throw ChangeError(
                "that change is a step of a rollout; end a rollout with kvctl rollout abort, or name "
                    + "the keys to revert: kvctl undo PREFIX")
        }
        let reversal = try await Reversal(of: change, reader)
        if reversal.leasedCount > 0 {
            session.console.note(
                "skipped \(Words.count(reversal.leasedCount, "key")) attached to a lease")
        }
        plan = ChangePlan(restoring: reversal.difference)
        // An empty plan succeeds only if an earlier run has done what the user intends.
        if plan.operations.isEmpty, revision == nil || reversal.leasedCount == change.records.count
        {
            throw ChangeError("nothing of that change is left to revert")
        }
        let keys: Set<Data> = Set(change.records.map(\.kv.key))
        plan.decidedKeys = .keys(keys)
        plan.reason = "undo \(change.name)"
        plan.revertedRevision = change.revisions.upperBound
        plan.question = "Revert it"
        if plan.operations.isEmpty { plan.awaited = { try await session.store.values(of: keys) } }
        if revision == nil, Selection.coversAllKeys(subtree.text) {
            plan.refusalWithoutConsent = ChangeError(
                .usage,
                "without a terminal, undo needs a prefix, --revision or --yes, because the latest "
                    + "change may be someone else's; check for an unset variable. Nothing was changed"
            )
        }
        try await warnIfPartial(reader)
    }

    private func warnIfPartial(_ reader: ChangeReader) async throws {
        let console: any ChangeConsole = reader.session.console
        let revision: Int64 = change.revisions.upperBound
        let whole = try await WholeChange(containing: revision, reader.session)
        let keys: [Data] = whole.effects.map(\.kv.key)
        let covered: Set<Data> = Set(change.records.map(\.kv.key))
        let others: [String] = keys.filter { !covered.contains($0) }.map(\.quoted)
        if !others.isEmpty {
            console.note(
                "warning: this undo is partial: the change also has \(Words.list(others)). To revert "
                    + "all of it: "
                    + Self.command(revision: revision, under: WholeChange.scope(of: keys), console))
        } else if let unknownKeys = whole.unknownKeys {
            console.note("warning: this undo may be partial: it leaves any \(unknownKeys)")
        }
        // Only manual changes are read from the change history, which this warning is about.
        let busy: [Data] = change.isManual ? try await reader.busyKeys(since: change) : []
        guard !busy.isEmpty else { return }
        console.note(
            "warning: this undo may be partial: the change history may no longer reach back to that "
                + "change for \(Words.list(busy.map(\.quoted)))")
    }
}

extension KeyStore {
    /// The present state of some keys.
    fileprivate func values(of keys: Set<Data>) async throws -> WrittenValues {
        var values: [Data: Data?] = [:]
        for batch in Batches.of(Array(keys), byteCount: \.count) {
            let stored: [Data: Etcd.KeyValue] = try await pairs(of: batch)
            for key in batch { values.updateValue(stored[key]?.value, forKey: key) }
        }
        return .keys(values)
    }
}
