import KVClient
import KVRollouts
import MartletTextDecoding

/// A key and its value, from the store or the cache file.
struct StoredPair: Sendable {
    let key: String
    var value: [UInt8]
    /// Distinguishes a recreated key from an edited one; nil if it is unknown.
    var createRevision: Int64?
    /// Whether secrets were removed from the value.
    var isRedacted: Bool = false
}

extension StoredPair {
    init(_ pair: Etcd.KeyValue, staged: StagedKeys = StagedKeys()) {
        // A staged value has the revisions of the rollout's key.
        self.init(
            key: String(untrusted: pair.key), value: Array(pair.value),
            createRevision: staged.all.contains(Array(pair.key)) ? nil : pair.createRevision)
    }
}
