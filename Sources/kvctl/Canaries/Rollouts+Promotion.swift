import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletClientCommand
import MartletSettings

/// Promotion, which makes the staged values the stable ones.
///
/// One transaction writes the values and deletes the rollout. It fails if a stable value has
/// changed, or if a subscriber has stopped the rollout, since they were read. A promotion that is
/// too large for that first widens the rollout to all subscribers, and then writes batches. The
/// staged values hide the half-written stable ones from subscribers until the last batch ends the
/// rollout, so an interrupted promotion can be repeated.
extension Rollouts {
    /// One key's change from its stable value to the staged one.
    private struct Promotion {
        let key: Data
        let value: Data
        /// The current stable pair.
        let old: Etcd.KeyValue?

        /// A key that is attached to a lease keeps it.
        var write: KeyWrite {
            KeyWrite(
                key: key, value: value, expectedRevision: old?.modRevision ?? 0,
                keepsLease: old != nil)
        }
    }

    /// Writes the staged values as stable ones, and only then ends the rollout, so that targeted
    /// subscribers see no change.
    ///
    /// - Parameter approve: called before the first write, if nothing else prevents the promotion.
    func promote(
        _ entry: Entry, _ atomicity: AtomicOption, _ globals: GlobalOptions,
        approve: () throws -> Void
    ) async throws -> Int {
        try Self.checkComplete(entry)
        try Self.checkAccepted(entry)
        // The revert of an unconfirmed change would undo the promotion.
        let keys = Set(entry.values.map(Self.stableKey))
        try await UnconfirmedChanges(in: [.prefix(entry.rollout.prefix)], client).checkNone(globals)
        {
            key, _ in keys.contains(key)
        }
        let promotions = try await missing(entry)
        try await StoredRules.check(
            promotions.lazy.map { ([UInt8]($0.key), [UInt8]($0.value)) }, client)
        try approve()
        let isAllowed = atomicity.allowsBatches(byDefault: promotions.allSatisfy { $0.old == nil })
        var changeset = Changeset(promotions, allowsBatches: isAllowed) {
            $0.key.count + $0.value.count
        }
        if try await changeset.sendWhole({ try await commit($0, entry, isLast: true) }) == nil {
            try await promoteInBatches(changeset, entry)
        }
        return entry.values.count
    }

    /// The last transaction also ends the rollout.
    private func commit(_ promotions: [Promotion], _ entry: Entry, isLast: Bool) async throws {
        let transaction = KVTransaction(
            promotions.map(\.write), if: [entry.isUnchanged] + Self.noNewFailures(entry),
            followedBy: isLast ? Self.ending(entry) : [])
        try await change(transaction)
    }

    private func promoteInBatches(_ changeset: Changeset<Promotion>, _ entry: Entry) async throws {
        // No subscriber may see a partial promotion. First target all of them, and ignore failure
        // reports from then on.
        var entry: Entry = entry
        let conditions: [KVTransaction.Condition] = Self.noNewFailures(entry)
        entry.rollout.target = .share(100)
        entry.rollout.stopsOnFailure = false
        entry.revision = try await put(entry.rollout, over: entry.revision, if: conditions)
        var identity: Etcd.ChangeIdentity = ChangeScope.newIdentity()
        identity.after = entry.revision
        var count: Int = 0
        do {
            try await changeset.sendBatches { batch, isLast in
                try await ChangeScope.$identity.withValue(identity) {
                    try await commit(batch, entry, isLast: isLast)
                }
                count += batch.count
            }
        } catch {
            let error: CommandFailure = error as? CommandFailure ?? CommandFailure("\(error)")
            let prefix: String = String(rawBytes: entry.rollout.prefix).shellQuoted
            throw CommandFailure(
                lines: error.lines + [
                    "  At least \(count) of \(changeset.items.count) values are already promoted, "
                        + "and all subscribers get the staged ones. To resume: kvctl rollout promote "
                        + "\(prefix) --no-atomic --no-require-applied. To revert: kvctl rollout "
                        + "abort \(prefix), which names the undo of those values"
                ], status: error.status)
        }
    }

    /// What interrupted promotions have already made stable: the number of values, and a revision
    /// of each promotion, newest first.
    func promotedPart(_ entry: Entry) async throws -> (count: Int, revisions: [Int64]) {
        let staged: [Data: Etcd.KeyValue] = Dictionary(
            entry.values.map { (Self.stableKey($0), $0) }, uniquingKeysWith: { $1 })
        let equal: [Etcd.KeyValue] = try await client.state(of: .prefix(entry.rollout.prefix)).pairs
            .filter { pair in
                staged[pair.key].map { $0.value == pair.value && $0.modRevision < pair.modRevision }
                    ?? false
            }
        var count: Int = 0
        var promotions: [ChangeKey: Int64] = [:]
        for (revision, pairs) in Dictionary(grouping: equal, by: \.modRevision) {
            let note: Etcd.ChangeNote? = try await client.changeNote(at: revision)
            // A promotion's batches come after a change of the rollout's record.
            let isBatch: Bool =
                note?.hasIdentity == true ? note?.identity.after != 0 : revision > entry.revision
            guard isBatch else { continue }
            count += pairs.count
            promotions.merge([ChangeKey(note, at: revision): revision], uniquingKeysWith: max)
        }
        return (count, promotions.values.sorted(by: >))
    }

    /// The keys of those staged values that are not the stable ones now.
    func keysDifferingFromStable(_ values: [Etcd.KeyValue]) async throws -> [Data] {
        var keys: [Data] = []
        for batch in Batches.of(values, byteCount: \.value.count) {
            let stable: [Data: Etcd.KeyValue] = try await client.pairs(
                of: batch.map(Self.stableKey))
            keys += batch.filter { stable[Self.stableKey($0)]?.value != $0.value }.map(
                Self.stableKey)
        }
        return keys
    }

    // MARK: - Preconditions

    private static func checkAccepted(_ entry: Entry) throws(CommandFailure) {
        guard let advice = entry.failureAdvice, entry.isStopped else { return }
        throw CommandFailure("cannot promote: \(advice)")
    }

    /// A condition that no subscriber has reported a failure since the rollout was read. Empty if
    /// the rollout continues on failure.
    private static func noNewFailures(_ entry: Entry) -> [KVTransaction.Condition] {
        guard entry.rollout.stopsOnFailure else { return [] }
        let range = KeyRange.prefix(Rollout.failureKey(entry.rollout.prefix))
        return [.noPuts(in: range, after: entry.readAt)]
    }

    /// The staged values that are not stable yet. Fails if a stable value was changed or deleted
    /// after staging, because the promotion would undo that.
    private func missing(_ entry: Entry) async throws -> [Promotion] {
        let stable = Dictionary(
            try await client.state(of: .prefix(entry.rollout.prefix)).pairs.map { ($0.key, $0) },
            uniquingKeysWith: { $1 })
        let promotions = entry.values.map {
            Promotion(
                key: Self.stableKey($0), value: $0.value, old: stable[Self.stableKey($0)])
        }
        let since = entry.values.map(\.modRevision).min() ?? 0
        var changed = Set(
            zip(entry.values, promotions).filter { pair, promotion in
                promotion.old.map {
                    $0.modRevision > pair.modRevision && $0.value != pair.value
                } ?? false
            }.map(\.1.key))
        if promotions.contains(where: { $0.old == nil }) {
            let then = try await formerKeys(below: entry.rollout.prefix, at: since)
            changed.formUnion(
                promotions.filter { $0.old == nil && then.contains($0.key) }.map(\.key))
        }
        guard changed.isEmpty else {
            let prefix = String(rawBytes: entry.rollout.prefix).shellQuoted
            let names = changed.sorted { $0.precedes($1) }.prefix(5)
                .map { String(rawBytes: [UInt8]($0)) }
            throw CommandFailure(
                "\(names.joined(separator: ", ")) changed since the rollout began, and promoting it would "
                    + "undo that. Merge the change into your files, abort this rollout (kvctl rollout abort "
                    + "\(prefix)), and start it again")
        }
        return promotions.filter { promotion in
            guard let old = promotion.old, old.value == promotion.value else { return true }
            // Write an equal value again if it was set after staging, because that change may still
            // be reverted.
            return old.modRevision > since
        }
    }

    /// The keys that existed at a revision, as far as the history shows.
    private func formerKeys(below prefix: [UInt8], at revision: Int64) async throws -> Set<Data> {
        var reader = try await HistoryReader(client, Subtree(text: String(rawBytes: prefix)))
        return Set((try? await reader.state(at: .revision(revision)))?.pairs.map(\.key) ?? [])
    }
}
