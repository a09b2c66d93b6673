import EtcdMessages
import FoundationEssentials
import KVClient
import KVRollouts

/// The key or key prefix that a KV request selects.
struct KVSelection: Hashable, Sendable {
    enum Kind: CaseIterable, Sendable {
        case key
        case tree
        /// A tree without values.
        case names
    }

    let key: [UInt8]
    let kind: Kind
}

/// The result of a read, at one revision.
struct KVSnapshot: Sendable {
    var entries: [(pair: Etcd.KeyValue, flags: UInt64)]
    var revision: Int64
    /// The entries that a rollout supplies.
    private(set) var staged: StagedValues = StagedValues(revision: 0)
    /// The newest mod revision of the stable values that `staged` hides.
    private(set) var hiddenRevision: Int64 = 0

    init(entries: [(pair: Etcd.KeyValue, flags: UInt64)], revision: Int64) {
        (self.entries, self.revision) = (entries, revision)
    }

    /// Replaces stable values with staged ones. These have no flags, as after their promotion.
    mutating func overlay(_ values: StagedValues) {
        guard !values.pairs.isEmpty else { return }
        staged = values
        var stable = Dictionary(entries.map { ($0.pair.key, $0) }) { $1 }
        hiddenRevision =
            values.pairs.compactMap { stable.removeValue(forKey: $0.key)?.pair.modRevision }.max()
            ?? 0
        entries = values.overlay(entries.map(\.pair)).map { ($0, stable[$0.key]?.flags ?? 0) }
    }
}

/// Consul's keys in the store. A key and its value are stored as they are. Flags other than 0 are
/// in a key of their own, and apply only to the version of the key that was written with them.
struct KVStore: Sendable {
    private static let flagsPrefix: [UInt8] = Array("martlet/consul/flags/".utf8)
    private static let pageSize: Int64 = 1_000

    let client: KVClient
    let exposed: ExposedKeys

    /// The exposed values that rollouts had staged for a subscriber at a revision.
    func stagedValues(
        _ selection: KVSelection, as subscriber: Subscriber, revision: Int64
    ) async throws(KVClientError) -> StagedValues {
        // `KVQueries` logs a missing permission when its watch of the rollouts is rejected.
        var staged: StagedValues = try await client.stagedValues(
            in: selection.kind == .key ? .key(selection.key) : .prefix(selection.key),
            as: subscriber, revision: revision, rolloutsDenied: { _ in })
        staged.removeAll { !exposed.contains($0) }
        return staged
    }

    /// Reads the stable values of a selection linearizably.
    func read(_ selection: KVSelection) async throws(KVClientError) -> KVSnapshot {
        if selection.kind == .key {
            let response = try await client.readTogether([
                .key(selection.key), .key(Self.flagsPrefix + selection.key),
            ])
            let found = response.responses.map(\.responseRange.kvs)
            return Self.join(found.first ?? [], flags: found.last ?? [], response.header.revision)
        }
        var revision: Int64 = 0
        var (pairs, flags): ([Etcd.KeyValue], [Etcd.KeyValue]) = ([], [])
        for interval in exposed.intervals(under: selection.key) {
            pairs += try await scan(interval.range, keysOnly: selection.kind == .names, &revision)
            guard selection.kind == .tree else { continue }
            let range = interval.shifted(under: Self.flagsPrefix).range
            flags += try await scan(range, keysOnly: false, &revision)
        }
        return Self.join(pairs, flags: flags, revision)
    }

    /// Reads at `revision`, which the first read sets.
    private func scan(
        _ range: KeyRange, keysOnly: Bool, _ revision: inout Int64
    ) async throws(KVClientError) -> [Etcd.KeyValue] {
        var request = Etcd.RangeRequest.keys(range)
        (request.limit, request.revision, request.keysOnly) = (Self.pageSize, revision, keysOnly)
        var pairs: [Etcd.KeyValue] = []
        do {
            try await client.pages(request) { page in
                pairs += page.kvs
                if revision == 0 { revision = page.header.revision }
            }
        } catch {
            throw error as? KVClientError ?? KVClientError(.cancelled, cause: "\(error)")
        }
        return pairs
    }

    private static func join(
        _ pairs: [Etcd.KeyValue], flags: [Etcd.KeyValue], _ revision: Int64
    ) -> KVSnapshot {
        let byKey = Dictionary(flags.map { (Data($0.key.dropFirst(flagsPrefix.count)), $0) }) { $1 }
        let entries = pairs.map { pair -> (Etcd.KeyValue, UInt64) in
            guard let flags = byKey[pair.key], flags.modRevision == pair.modRevision else {
                return (pair, 0)
            }
            return (pair, UInt64(flags.valueText) ?? 0)
        }
        return KVSnapshot(entries: entries, revision: revision)
    }

    /// Returns false if the key's modify index is not `cas`, where 0 means absent.
    func put(
        _ key: [UInt8], _ value: [UInt8], flags: UInt64, cas: Int64?
    ) async throws(KVClientError) -> Bool {
        let current = try await read(KVSelection(key: key, kind: .key)).entries.first
        if let cas, cas != current?.pair.modRevision ?? 0 { return false }
        // As in Consul, a write that changes nothing wakes no blocking query.
        if let current, current.flags == flags, current.pair.value.elementsEqual(value) {
            return true
        }
        let flagsKey = Self.flagsPrefix + key
        var operations = [Etcd.RequestOp.put(key, value)]
        if flags != 0 {
            operations.append(Etcd.RequestOp.put(flagsKey, Array(String(flags).utf8)))
        } else if current?.flags ?? 0 != 0 {
            operations.append(Etcd.RequestOp.deletion(.key(flagsKey)))
        }
        return try await commit(operations, ifModified: cas, key).succeeded
    }

    /// Returns false if the key exists with another modify index than `cas`.
    func delete(_ key: [UInt8], cas: Int64?) async throws(KVClientError) -> Bool {
        let deletions = [key, Self.flagsPrefix + key].map { Etcd.RequestOp.deletion(.key($0)) }
        let response = try await commit(deletions, ifModified: cas, key)
        return response.succeeded || response.responses.first?.responseRange.count == 0
    }

    func deleteTree(_ prefix: [UInt8]) async throws(KVClientError) {
        let deletions = exposed.intervals(under: prefix).flatMap {
            [
                Etcd.RequestOp.deletion($0.range),
                Etcd.RequestOp.deletion($0.shifted(under: Self.flagsPrefix).range),
            ]
        }
        _ = try await commit(deletions, ifModified: nil, prefix)
    }

    /// If the condition fails, the response counts the key instead.
    private func commit(
        _ operations: [Etcd.RequestOp], ifModified revision: Int64?, _ key: [UInt8]
    ) async throws(KVClientError) -> Etcd.TxnResponse {
        var request = Etcd.TxnRequest()
        request.success = operations
        if let revision {
            var count = Etcd.RequestOp()
            count.requestRange = .keys(.key(key))
            count.requestRange.countOnly = true
            (request.compare, request.failure) = ([.unchanged(key, since: revision)], [count])
        }
        return try await client.txn(request)
    }
}
