import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges

/// The current values of a watched key or prefix.
struct PrefixValues: Equatable, Sendable {
    /// The key or prefix as the user gave it.
    let watchedKey: [UInt8]
    /// What the keys' names omit; empty unless the keys were selected by prefix.
    let prefix: [UInt8]
    var values: [[UInt8]: [UInt8]] = [:]

    init(prefix: [UInt8]) {
        watchedKey = prefix
        self.prefix = prefix
    }

    init(rangeFrom key: [UInt8]) {
        watchedKey = key
        prefix = []
    }

    var sortedKeys: [[UInt8]] { values.keys.sorted { $0.precedes($1) } }

    mutating func apply(_ events: [Etcd.Event]) {
        for event in events {
            values[[UInt8](event.kv.key)] = event.type == .put ? [UInt8](event.kv.value) : nil
        }
    }

    mutating func replace(with pairs: [Etcd.KeyValue]) {
        values = Dictionary(pairs.map { ([UInt8]($0.key), [UInt8]($0.value)) }) { _, last in last }
    }

    func overridden(by overrides: StagedChange.Overrides) -> PrefixValues {
        var copy: PrefixValues = self
        for (key, value) in overrides where key.starts(with: prefix) { copy.values[key] = value }
        return copy
    }

    /// The key without the prefix. For the prefix itself, its last segment.
    func name(of key: [UInt8]) -> [UInt8] {
        let name = key[prefix.count...].drop { $0 == KeyPathMapping.slash }
        return Array(name.isEmpty ? key.split(separator: KeyPathMapping.slash).last ?? [] : name)
    }
}
