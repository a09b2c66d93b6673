import ClientCommand
import EtcdWire
import FoundationEssentials
import KVClient
import Settings

/// The writes that bring a change's keys back to their old values.
struct Reversal {
    /// What to do about a key that has neither its old nor its new value.
    enum LaterChanges {
        case refuse
        /// For an undo that has begun: its other keys must not stay behind.
        case keep
    }

    private let isManual: Bool
    /// The leases of old values that have expired since. Those values would be gone by now.
    private var endedLeases: Set<Int64> = []
    private var items: [StateDifference.Item] = []
    /// Such keys belong to a running process.
    private(set) var leasedCount: Int = 0
    private(set) var keptCount: Int = 0

    var difference: StateDifference { StateDifference(items: items, unknown: []) }
    var count: Int { items.count }

    init(of change: StoredChange, laterChanges: LaterChanges, _ reader: ChangeReader) async throws {
        isManual = change.isManual
        let effects: [Etcd.ChangeRecord] = change.effects.filter {
            !$0.kv.key.starts(with: ReservedKeys.rollouts)
        }
        let oldLeases: Set<Int64> = Set(effects.filter(isManualPut).map(\.prevKv.lease))
        for lease in oldLeases where lease != 0 {
            if try await reader.client.leaseTimeToLive(lease).ttl < 0 { endedLeases.insert(lease) }
        }
        // A later command's result stays, even if it equals that of the change.
        let rewritten: Set<Data> =
            laterChanges == .keep ? try await reader.keysRewritten(after: change) : []
        for batch in Batches.of(effects, byteCount: \.kv.value.count) {
            let current: [Data: Etcd.KeyValue] = try await reader.client.pairs(
                of: batch.map(\.kv.key))
            for record in batch {
                let key: Data = record.kv.key
                try add(
                    record, now: current[key], isRewritten: rewritten.contains(key), laterChanges)
            }
        }
    }

    /// Such as `put --ttl`, or an import over it. Other leased keys belong to a process.
    private func isManualPut(_ record: Etcd.ChangeRecord) -> Bool {
        isManual && record.newValue != nil
    }

    private mutating func add(
        _ record: Etcd.ChangeRecord, now: Etcd.KeyValue?, isRewritten: Bool,
        _ laterChanges: LaterChanges
    ) throws(CommandFailure) {
        var name: String { String(rawBytes: record.kv.key).shellQuoted }
        if record.knowsOldValue, record.keptValue || now?.value == record.oldValue { return }
        let hasExpired: Bool = endedLeases.contains(record.prevKv.lease)
        if hasExpired, now == nil { return }
        guard now?.value == record.newValue, !isRewritten else {
            guard laterChanges == .keep else {
                throw CommandFailure(
                    "\(name) has changed since, so nothing was reverted; kvctl history \(name) shows "
                        + "the later changes, which you can undo first")
            }
            keptCount += 1
            return
        }
        guard record.knowsOldValue else {
            throw CommandFailure(
                "the previous value of \(name) is not retained, so nothing was changed; kvctl "
                    + "history \(name) shows the known values")
        }
        let isPermanent: Bool = now?.lease ?? 0 == 0 && record.prevKv.lease == 0
        guard isPermanent || isManualPut(record) && now?.lease == record.kv.lease else {
            leasedCount += 1
            return
        }
        items.append(
            StateDifference.Item(
                key: record.kv.key, old: now,
                new: record.hasPrevKv && !hasExpired ? record.prevKv : nil))
    }
}
