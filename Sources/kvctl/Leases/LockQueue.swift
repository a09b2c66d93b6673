import FoundationEssentials
import KVClient

/// The holders and waiters of etcd's locks and elections.
enum LockQueue {
    typealias Entry = (pair: Etcd.KeyValue, isHolder: Bool)

    private static let pageKeys: Int64 = 10_000

    /// Of this lock and of those under its name, each in order.
    static func read(_ name: [UInt8], _ client: KVClient) async throws(KVClientError)
        -> [Entry]
    {
        let slash: UInt8 = KeyPathMapping.slash
        var request: Etcd.RangeRequest = .keys(.prefix(name.last == slash ? name : name + [slash]))
        (request.keysOnly, request.limit) = (true, pageKeys)
        var scan: RangeScan = RangeScan(client, request)
        var queues: [Data: [Etcd.KeyValue]] = [:]
        // Any older key under a lock's name blocks it, also one that is data.
        var oldest: [Data: Int64] = [:]
        while let page = try await scan.next() {
            for pair in page {
                var lock: Data = Data()
                for end in pair.key.indices where pair.key[end] == slash {
                    lock = pair.key[...end]
                    oldest[lock] = min(oldest[lock] ?? .max, pair.createRevision)
                }
                if pair.lease != 0,
                    pair.key.dropFirst(lock.count).elementsEqual(String(pair.lease, radix: 16).utf8)
                {
                    queues[lock, default: []].append(pair)
                }
            }
        }
        var entries: [Entry] = []
        for (lock, queue) in queues.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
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
        return entries
    }
}
