import FoundationEssentials
import KVClient
import KVRollouts
import MartletSettings

/// The values that a command has asked for. They include those that the store already had, so that
/// a repeated command waits for the same readers.
package enum WrittenValues {
    /// A nil value is a deleted key.
    case keys([Data: Data?], deleted: [KeyRange] = [])
    case imported(ImportSource, prunes: Bool)

    package init(_ operations: [KeyOperation]) throws {
        var values: [Data: Data?] = [:]
        var ranges: [KeyRange] = []
        for operation in operations where operation.hasValue || operation.isDeletion {
            if operation.keys.end.isEmpty {
                values.updateValue(try operation.value(), forKey: operation.key)
            } else {
                ranges += operation.deletedRanges
            }
        }
        self = .keys(values, deleted: ranges)
    }

    /// The keys or the prefix, for messages.
    package var name: String {
        let names: [String] =
            switch self {
            case .keys(let values, let deleted):
                values.keys.map(\.quoted) + deleted.map(\.start.quoted)
            case .imported(let source, _): [source.destination.bytes.quoted]
            }
        return names.isEmpty ? "them" : Words.list(names.sorted())
    }

    /// The keys whose value, or absence, the command decides.
    package var scope: KeyScope {
        switch self {
        case .keys(let values, let deleted):
            return KeyScope(values.keys.map { .key(Array($0)) } + deleted)
        case .imported(let source, let prunes):
            let listed: Set<Data> = Set(source.entries.map { Data($0.key) })
            guard prunes else { return .keys(listed) }
            return .ranges([.prefix(source.destination.bytes)]) {
                listed.contains($0) || source.owns($0)
            }
        }
    }

    /// Whether the command decides a key in the range of a reader.
    package func concerns(_ range: KeyRange) -> Bool {
        switch self {
        case .keys(let values, let deleted):
            values.keys.contains { range.contains([UInt8]($0)) }
                || deleted.contains { $0.intersection(range) != nil }
        case .imported(let source, let prunes):
            source.entries.contains { range.contains($0.key) }
                || prunes
                    && (range.contains(source.destination.bytes) || source.owns(Data(range.start)))
        }
    }

    package func hasKey(under prefix: Data) -> Bool { concerns(.prefix([UInt8](prefix))) }

    /// The keys and ranges; none for an import, which has read its keys already.
    package var ranges: [KeyRange] {
        guard case .keys(let values, let deleted) = self else { return [] }
        return values.keys.map { .key(Array($0)) } + deleted
    }

    /// The keys that the store has in another state by now.
    package func differences(_ store: any KeyStore) async throws -> [Data] {
        switch self {
        case .keys(let values, let deleted):
            var keys: [Data] = []
            for batch in Batches.of(Array(values), byteCount: { $0.value?.count ?? 0 }) {
                let stored: [Data: Etcd.KeyValue] = try await store.pairs(of: batch.map(\.key))
                keys += batch.filter { stored[$0.key]?.value != $0.value }.map(\.key)
            }
            for range in deleted {
                var request: Etcd.RangeRequest = .keys(range)
                request.keysOnly = true
                request.limit = 1
                keys += try await store.range(request).kvs.map(\.key)
            }
            return keys.sorted { $0.precedes($1) }
        case .imported(let source, let prunes):
            let changed: [Data] = try await ImportComparison(source, store).writes.map(\.key)
            guard prunes else { return changed }
            return try await changed + Pruning(source, store).stale.map(\.key)
        }
    }
}
