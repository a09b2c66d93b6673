import FoundationEssentials
import KVClient
import MartletChanges

/// The holders and waiters of etcd's locks and elections.
struct LockQueue {
    typealias Entry = (pair: Etcd.KeyValue, isHolder: Bool)

    private static let pageKeys: Int64 = 10_000

    /// Of one lock and of those under its name, each in order.
    var entries: [Entry] = []
    /// For the named lock and for each one with waiters, the oldest key under it that is data.
    var blockers: [(lock: Data, key: Data)] = []
    var hasData: Bool = false

    static func read(_ name: [UInt8], _ client: KVClient) async throws(KVClientError)
        -> LockQueue
    {
        let slash: UInt8 = KeyPathMapping.slash
        var request: Etcd.RangeRequest = .keys(.prefix(name.last == slash ? name : name + [slash]))
        request.keysOnly = true
        request.limit = pageKeys
        var scan = RangeScan(client, request)
        var queues: [Data: [Etcd.KeyValue]] = [:]
        // Any older key under a lock's name blocks it, also one that is data.
        var oldest: [Data: Int64] = [:]
        var oldestData: [Data: Etcd.KeyValue] = [:]
        while let page = try await scan.next() {
            for pair in page {
                let locks: [Data] = pair.key.indices.filter { pair.key[$0] == slash }.map {
                    pair.key[...$0]
                }
                guard let own = locks.last else { continue }
                let isQueued: Bool =
                    pair.lease != 0
                    && pair.key.dropFirst(own.count).elementsEqual(
                        String(pair.lease, radix: 16).utf8)
                if isQueued { queues[own, default: []].append(pair) }
                for lock in locks {
                    oldest[lock] = min(oldest[lock] ?? .max, pair.createRevision)
                    let oldestDataRevision: Int64 = oldestData[lock]?.createRevision ?? .max
                    if !isQueued, pair.createRevision < oldestDataRevision {
                        oldestData[lock] = pair
                    }
                }
            }
        }
        var entries: [Entry] = []
        for (lock, queue) in queues.sorted(by: { $0.key.precedes($1.key) }) {
            entries += queue.sorted { $0.createRevision < $1.createRevision }.map {
                ($0, $0.createRevision == oldest[lock])
            }
        }
        for part in Batches.of(Array(entries.indices), byteCount: { entries[$0].pair.key.count }) {
            let found: [Data: Etcd.KeyValue] = try await client.pairs(
                of: part.map { entries[$0].pair.key })
            for index in part {
                entries[index].pair.value = found[entries[index].pair.key]?.value ?? Data()
            }
        }
        let named: [Data] = name.last == slash ? [] : [request.key]
        let locks: [Data] = Set(queues.keys + named).sorted { $0.precedes($1) }
        return LockQueue(
            entries: entries,
            blockers: locks.compactMap { lock in oldestData[lock].map { (lock.dropLast(), $0.key) }
            },
            hasData: !oldestData.isEmpty)
    }
}
