import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletSettings

/// The values that a command has asked for. They include those that the store already had, so that
/// a repeated command waits for the same readers.
enum WrittenValues {
    /// Nil for a deleted key.
    case keys([Data: Data?])
    case deleted(KeyRange)
    case imported(ImportSource, prunes: Bool)

    /// The result of an undo or a rollback.
    ///
    /// - Parameter present: the pairs to wait for if an earlier run has left nothing to write.
    init(_ difference: StateDifference, otherwise present: [Data: Etcd.KeyValue?]) {
        let written: [Data: Etcd.KeyValue?] = Dictionary(
            difference.items.map { ($0.key, $0.new) }
        ) { $1 }
        self = .keys((written.isEmpty ? present : written).mapValues { $0?.value })
    }

    /// The keys or the prefix, for messages.
    var name: String {
        let keys: [[UInt8]] =
            switch self {
            case .keys(let values): values.keys.map { [UInt8]($0) }
            case .deleted(let range): [range.start]
            case .imported(let source, _): [source.destination.bytes]
            }
        return keys.isEmpty
            ? "them" : Words.list(keys.map { String(rawBytes: $0).shellQuoted }.sorted())
    }

    /// The keys whose value, or absence, the command decides.
    var scope: KeyScope {
        switch self {
        case .keys(let values): return .keys(Array(values.keys))
        case .deleted(let range): return .ranges([range])
        case .imported(let source, let prunes):
            let keys: [Data] = source.entries.map { Data($0.key) }
            guard prunes else { return .keys(keys) }
            let listed: Set<Data> = Set(keys)
            return .ranges([.prefix(source.destination.bytes)]) {
                listed.contains($0) || source.owns($0)
            }
        }
    }

    /// Whether the command decides a key in the range of a reader.
    func concerns(_ range: KeyRange) -> Bool {
        switch self {
        case .keys(let values): values.keys.contains { range.contains([UInt8]($0)) }
        case .deleted(let deleted): deleted.intersection(range) != nil
        case .imported(let source, let prunes):
            source.entries.contains { range.contains($0.key) }
                || prunes
                    && (range.contains(source.destination.bytes) || source.owns(Data(range.start)))
        }
    }

    func hasKey(under prefix: Data) -> Bool { concerns(.prefix([UInt8](prefix))) }

    /// What the user must be allowed to read. The other commands read their keys before they write.
    var unreadRange: KeyRange? {
        switch self {
        case .keys(let values): values.count == 1 ? values.first.map { .key([UInt8]($0.key)) } : nil
        case .deleted(let range): range
        case .imported: nil
        }
    }

    /// The keys that the store has in another state by now.
    func differences(_ client: KVClient) async throws -> [Data] {
        switch self {
        case .keys(let values):
            var keys: [Data] = []
            for batch in Batches.of(Array(values), byteCount: { $0.value?.count ?? 0 }) {
                let stored: [Data: Etcd.KeyValue] = try await client.pairs(of: batch.map(\.key))
                keys += batch.filter { stored[$0.key]?.value != $0.value }.map(\.key)
            }
            return keys.sorted { $0.precedes($1) }
        case .deleted(let range):
            var request: Etcd.RangeRequest = .keys(range)
            request.keysOnly = true
            request.limit = 1
            return try await client.range(request).kvs.map(\.key)
        case .imported(let source, let prunes):
            let changed: [Data] = try await ImportPlan(source, client).changes.map { Data($0.key) }
            guard prunes else { return changed }
            return try await changed + PrunePlan(source, client).stale.map(\.key)
        }
    }
}

extension ImportSource {
    /// Whether a key is under the destination, and not skipped.
    fileprivate func owns(_ key: Data) -> Bool {
        key.starts(with: destination.bytes) && !skips(Array(key.dropFirst(destination.bytes.count)))
    }
}
