import FoundationEssentials
import KVClient
import KVCore
import KVRollouts
import MartletSettings

extension ChangeSession {
    /// Plans to make the staged values the stable ones. Fails if a stable value was changed or deleted
    /// after staging, because the promotion would undo that.
    package func promotion(of stored: StoredRollout) async throws -> ChangePlan {
        try stored.checkIsComplete()
        if let advice = stored.failureAdvice, stored.isStopped {
            throw ChangeError("cannot promote: \(advice)")
        }
        let prefix: [UInt8] = stored.rollout.prefix
        let stable: [Data: Etcd.KeyValue] = Dictionary(
            try await store.state(of: .prefix(prefix)).pairs.map { ($0.key, $0) }
        ) { $1 }
        let staged: [Data: Data?] = Dictionary(
            stored.values.map { (StoredRollout.stableKey($0), $0.value) }
        ) { $1 }
        let since: Int64 = stored.values.map(\.modRevision).min() ?? 0
        let former: Set<Data> =
            staged.keys.contains { stable[$0] == nil }
            ? try await formerKeys(under: prefix, at: since) : []
        var changed: [String] = []
        var writes: [KeyOperation] = []
        for pair in stored.values {
            let key: Data = StoredRollout.stableKey(pair)
            let old: Etcd.KeyValue? = stable[key]
            if old.map({ $0.modRevision > pair.modRevision && $0.value != pair.value })
                ?? former.contains(key)
            {
                changed.append(key.quoted)
            }
            // An equal value that was set after staging is written again, because that change may
            // still be reverted.
            if let old, old.value == pair.value, old.modRevision <= since { continue }
            var write = KeyOperation.put(key, PlannedValue(pair.value)).expecting(
                old?.modRevision ?? 0)
            write.keepsLease = old != nil
            writes.append(write)
        }
        guard changed.isEmpty else {
            throw ChangeError(
                .conflict,
                "\(Words.list(changed)) changed since the rollout began, and promoting it would undo "
                    + "that. Merge the change into your files, abort this rollout (kvctl rollout abort "
                    + "\(prefix.quoted)), and start it again")
        }
        var plan = ChangePlan(computed: writes)
        plan.route = .promoted(stored)
        plan.decidedKeys = .keys(Set(staged.keys))
        plan.awaited = { .keys(staged) }
        plan.check = "kvctl rollout status"
        let reason: String = stored.rollout.reason
        if reason.utf8.count <= EntryExtras.maximumReasonBytes { plan.reason = reason }
        return plan
    }

    /// The keys that existed at a revision, as far as the history shows.
    private func formerKeys(under prefix: [UInt8], at revision: Int64) async throws -> Set<Data> {
        var reader = try await HistoryReader(self, Subtree(text: String(rawBytes: prefix)))
        return Set((try? await reader.state(at: revision))?.pairs.map(\.key) ?? [])
    }
}

extension StoredRollout {
    /// How to go on after a part of its promotion.
    var resumptionAdvice: String {
        let prefix: String = rollout.prefix.quoted
        return "They are already promoted, and all subscribers get the staged values. To resume: "
            + "kvctl rollout promote \(prefix) --no-atomic --no-require-applied. To revert: kvctl "
            + "rollout abort \(prefix), which names the undo of those values"
    }
}

extension KeyStore {
    /// What interrupted promotions have already made stable: the number of values, and a revision
    /// of each promotion, newest first.
    package func promotedPart(of stored: StoredRollout) async throws -> (
        count: Int, revisions: [Int64]
    ) {
        let staged: [Data: Etcd.KeyValue] = Dictionary(
            stored.values.map { (StoredRollout.stableKey($0), $0) }, uniquingKeysWith: { $1 })
        let equal: [Etcd.KeyValue] = try await state(of: .prefix(stored.rollout.prefix)).pairs
            .filter { pair in
                staged[pair.key].map { $0.value == pair.value && $0.modRevision < pair.modRevision }
                    ?? false
            }
        var count: Int = 0
        var promotions: [ChangeKey: Int64] = [:]
        for (revision, pairs) in Dictionary(grouping: equal, by: \.modRevision) {
            let note: Etcd.ChangeNote? = try await changeNote(at: revision)
            // A promotion's batches come after a change of the rollout's record.
            let isBatch: Bool =
                note?.hasIdentity == true ? note?.identity.after != 0 : revision > stored.revision
            guard isBatch else { continue }
            count += pairs.count
            promotions.merge([ChangeKey(note, at: revision): revision], uniquingKeysWith: max)
        }
        return (count, promotions.values.sorted(by: >))
    }

    /// The keys of those staged values that are not the stable ones now.
    package func keysDifferingFromStable(_ values: [Etcd.KeyValue]) async throws -> [Data] {
        var keys: [Data] = []
        for batch in Batches.of(values, byteCount: \.value.count) {
            let stable: [Data: Etcd.KeyValue] = try await pairs(
                of: batch.map(StoredRollout.stableKey))
            keys += batch.filter { stable[StoredRollout.stableKey($0)]?.value != $0.value }.map(
                StoredRollout.stableKey)
        }
        return keys
    }
}
