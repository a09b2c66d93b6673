import EtcdWire
import FoundationEssentials
import KVClient

/// The writes that bring a change's keys back to their old values.
struct Reversal {
    private let isManual: Bool
    /// The leases of old and new values that have ended since, and would have deleted them.
    private var endedLeases: Set<Int64> = []
    private var items: [StateDifference.Item] = []
    /// The number of keys that are skipped because their lease belongs to a running process.
    private(set) var leasedCount: Int = 0

    var difference: StateDifference { StateDifference(items: items, unknown: []) }

    init(of change: StoredChange, _ reader: ChangeReader) async throws {
        isManual = change.isManual
        let effects: [Etcd.ChangeRecord] = change.effects.filter {
            !$0.kv.key.starts(with: ReservedKeys.rollouts)
        }
        let ids: [Int64] = effects.filter(isManualPut).flatMap { [$0.prevKv.lease, $0.kv.lease] }
        for lease in Set(ids) where lease != 0 {
            if try await reader.store.leaseTimeToLive(lease, keys: false).ttl < 0 {
                endedLeases.insert(lease)
            }
        }
        let rewrites: [Data: Etcd.KeyValue] =
            endedLeases.isEmpty ? [:] : try await reader.rewrites(after: change)
        for batch in Batches.of(effects, byteCount: \.kv.value.count) {
            let current: [Data: Etcd.KeyValue] = try await reader.store.pairs(
                of: batch.map(\.kv.key))
            for record in batch {
                let key: Data = record.kv.key
                try add(record, now: current[key], rewrite: rewrites[key])
            }
        }
    }

    /// Whether an operator wrote the value, as with `put --ttl` or an import over such a key. These
    /// writes can be reverted even though a lease is involved.
    private func isManualPut(_ record: Etcd.ChangeRecord) -> Bool {
        isManual && record.newValue != nil
    }

    private mutating func add(
        _ record: Etcd.ChangeRecord, now: Etcd.KeyValue?, rewrite: Etcd.KeyValue?
    ) throws(ChangeError) {
        var name: String { record.kv.key.quoted }
        // The expiry of a `put --ttl` is part of that change, and does not prevent its undo. That
        // does not hold if someone has deleted the key or made it permanent since.
        let hasLapsed: Bool =
            now == nil && endedLeases.contains(record.kv.lease) && rewrite?.lease != 0
        if record.keptValue, !hasLapsed { return }
        if record.knowsOldValue, now?.value == record.oldValue { return }
        let hasExpired: Bool = endedLeases.contains(record.prevKv.lease)
        if hasExpired, now == nil { return }
        guard now?.value == record.newValue || hasLapsed else {
            throw ChangeError(
                .conflict,
                "\(name) has changed since, so nothing was reverted; kvctl history \(name) shows "
                    + "the later changes, which you can undo first")
        }
        guard record.knowsOldValue else {
            throw ChangeError(
                "the previous value of \(name) is not retained, so nothing was changed; kvctl "
                    + "history \(name) shows the known values")
        }
        let isPermanent: Bool = (now?.lease ?? 0) == 0 && record.prevKv.lease == 0
        let isManualOnSameLease: Bool = isManualPut(record) && now?.lease == record.kv.lease
        guard isPermanent || hasLapsed || isManualOnSameLease
        else {
            leasedCount += 1
            return
        }
        items.append(
            StateDifference.Item(
                key: record.kv.key, old: now,
                new: record.hasPrevKv && !hasExpired ? record.prevKv : nil))
    }
}
