import FoundationEssentials
import KVClient
import MartletSettings

/// The values that a command has asked for. They include those that the store already had, so that
/// a repeated command waits for the same applications.
enum WrittenValues {
    case put(key: [UInt8], value: Data)
    case imported(ImportSource, prunes: Bool)

    /// The key or the prefix, for messages.
    var name: String {
        switch self {
        case .put(let key, _): String(rawBytes: key).shellQuoted
        case .imported(let source, _): String(rawBytes: source.destination.bytes).shellQuoted
        }
    }

    /// Whether the command decides the value, or the absence, of a key under a prefix.
    func hasKey(under prefix: Data) -> Bool {
        switch self {
        case .put(let key, _): key.starts(with: prefix)
        case .imported(let source, let prunes):
            source.entries.contains { $0.key.starts(with: prefix) }
                || prunes && (source.destination.bytes.starts(with: prefix) || source.owns(prefix))
        }
    }

    /// Those of these items whose keys the command decides.
    func select<Item>(_ items: [Item], by keyOf: (Item) -> Data) -> [Item] {
        switch self {
        case .put(let key, _): return items.filter { keyOf($0).elementsEqual(key) }
        case .imported(let source, let prunes):
            let keys: Set<[UInt8]> = Set(source.entries.map(\.key))
            return items.filter {
                keys.contains(Array(keyOf($0))) || prunes && source.owns(keyOf($0))
            }
        }
    }

    /// The keys that the store has in another state by now.
    func differences(_ client: KVClient) async throws -> [Data] {
        switch self {
        case .put(let key, let value):
            return try await client.get(key)?.value == value ? [] : [Data(key)]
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
