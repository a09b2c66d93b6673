import Foundation
import KVClient
import Testing

/// A store in memory, with as much of etcd's API as the Consul API uses. Times are milliseconds.
struct ModelStore {
    private(set) var pairs: [Data: Etcd.KeyValue] = [:]
    private(set) var revision: Int64 = 1
    private var leases: [Int64: (ttl: Int, deadline: Int)] = [:]
    private var lastLease: Int64 = 0
    private var written: Set<Data> = []
    private var deleted: [(start: Data, end: Data)] = []

    subscript(key: [UInt8]) -> Etcd.KeyValue? { pairs[Data(key)] }

    mutating func grant(seconds: Int64, at now: Int) -> Int64 {
        lastLease += 1
        let ttl: Int = 1_000 * max(Int(seconds), 2)
        leases[lastLease] = (ttl, now + ttl)
        return lastLease
    }

    /// False if the lease has ended.
    mutating func renew(_ id: Int64, at now: Int) -> Bool {
        guard let lease = leases[id] else { return false }
        leases[id]?.deadline = now + lease.ttl
        return true
    }

    /// What a new leader does.
    mutating func restartLeases(at now: Int) {
        for id in leases.keys { _ = renew(id, at: now) }
    }

    mutating func revoke(_ id: Int64) {
        leases[id] = nil
        pairs = pairs.filter { $0.value.lease != id }
        revision += 1
    }

    mutating func expire(at now: Int) {
        for (id, lease) in leases where lease.deadline <= now { revoke(id) }
    }

    /// Nil if a put names a lease that has ended.
    mutating func run(_ request: Etcd.TxnRequest) -> Etcd.TxnResponse? {
        var next: ModelStore = self
        (next.written, next.deleted) = ([], [])
        guard var response = next.apply(request, before: self, budget: 128) else { return nil }
        if next.pairs != pairs { next.revision += 1 }
        if next.written.contains(where: { key in next.deleted.contains { Self.covers($0, key) } }) {
            Issue.record("a transaction puts and deletes one key")
        }
        self = next
        response.header.revision = revision
        return response
    }

    private static func covers(_ range: (start: Data, end: Data), _ key: Data) -> Bool {
        guard !range.end.isEmpty else { return key == range.start }
        return !key.lexicographicallyPrecedes(range.start)
            && (range.end == Data([0]) || key.lexicographicallyPrecedes(range.end))
    }

    private func keys(_ start: Data, _ end: Data) -> [Data] {
        guard !end.isEmpty else { return pairs[start] == nil ? [] : [start] }
        return pairs.keys.filter { Self.covers((start, end), $0) }
            .sorted { $0.lexicographicallyPrecedes($1) }
    }

    private mutating func apply(
        _ request: Etcd.TxnRequest, before: ModelStore, budget: Int
    ) -> Etcd.TxnResponse? {
        let left: Int = budget - max(request.compare.count, request.success.count)
        if left < 0 { Issue.record("a transaction has too many operations") }
        var response: Etcd.TxnResponse = Etcd.TxnResponse()
        response.succeeded = request.compare.allSatisfy { condition in
            let pair: Etcd.KeyValue? = before.pairs[condition.key]
            return condition.target == .create
                ? condition.createRevision == pair?.createRevision ?? 0
                : condition.modRevision == pair?.modRevision ?? 0
        }
        for operation in response.succeeded ? request.success : request.failure {
            var result: Etcd.ResponseOp = Etcd.ResponseOp()
            switch operation.request {
            case .requestRange(let read):
                let found: [Etcd.KeyValue] = keys(read.key, read.rangeEnd).compactMap { pairs[$0] }
                result.responseRange.kvs =
                    read.limit > 0 ? Array(found.prefix(Int(read.limit))) : found
                result.responseRange.more = result.responseRange.kvs.count < found.count
            case .requestPut(let put):
                guard put.lease == 0 || leases[put.lease] != nil else { return nil }
                if !written.insert(put.key).inserted { Issue.record("a key is put twice") }
                var pair: Etcd.KeyValue = Etcd.KeyValue()
                (pair.key, pair.value, pair.lease) = (put.key, put.value, put.lease)
                pair.modRevision = revision + 1
                pair.createRevision = pairs[put.key]?.createRevision ?? revision + 1
                pairs[put.key] = pair
            case .requestDeleteRange(let deletion):
                deleted.append((deletion.key, deletion.rangeEnd))
                for key in keys(deletion.key, deletion.rangeEnd) { pairs[key] = nil }
            case .requestTxn(let nested):
                guard let inner = apply(nested, before: before, budget: left) else { return nil }
                result.responseTxn = inner
            case nil: break
            }
            response.responses.append(result)
        }
        return response
    }
}
