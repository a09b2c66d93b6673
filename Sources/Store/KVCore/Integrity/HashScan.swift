import EtcdWire

/// The result of the HashKV RPC.
public struct HashKVResult: Equatable, Sendable {
    /// The hash of all versions between the two revisions.
    public let hash: UInt32
    /// The compacted revision at which the hash starts.
    public let compactedRevision: Int64
    /// The last revision that the hash covers.
    public let hashRevision: Int64
}

extension RangeReader {
    /// Returns whether a version survives the last compaction: it is newer, or is the key's value
    /// at the compacted revision, or is a deletion at exactly that revision, which a watch from
    /// there must see.
    ///
    /// The caller must walk a key's versions from the newest, and stop after the first one at or
    /// below the compacted revision.
    func isRetained(_ version: VersionStorage) -> Bool {
        version.modRevision >= compactedRevision || !version.isTombstone
    }

    func hashKV(revision requested: Int64) throws(EtcdError) -> HashKVResult {
        var scan = HashScan(revision: try readRevision(requested))
        while true {
            if let result = scan.step(on: self, visits: .max) { return result }
        }
    }
}

/// Computes HashKV in steps, all of which must read the same state.
struct HashScan: Sendable {
    private let revision: Int64
    private var hasher = RollingHash()
    private var rest: KeyRange = .everything

    init(revision: Int64) { self.revision = revision }

    /// Hashes about `visits` versions, and at least one key. Returns the result after the last key.
    mutating func step(on reader: RangeReader, visits: Int) -> HashKVResult? {
        var hasher = hasher
        var visited = 0
        var next: [UInt8]?
        reader.tree.scan(rest) { head in
            if visited >= max(visits, 1) {
                next = head.withKey { [UInt8]($0) }
                return false
            }
            var candidate: VersionStorage? = head
            while let version = candidate {
                visited += 1
                if version.modRevision <= revision && reader.isRetained(version) {
                    hasher.combine(version)
                }
                candidate = version.modRevision > reader.compactedRevision ? version.previous : nil
            }
            return true
        }
        self.hasher = hasher
        if let next {
            rest.start = next[...]
            return nil
        }
        return HashKVResult(
            hash: UInt32(truncatingIfNeeded: hasher.value ^ (hasher.value >> 32)),
            compactedRevision: reader.compactedRevision, hashRevision: revision)
    }
}
