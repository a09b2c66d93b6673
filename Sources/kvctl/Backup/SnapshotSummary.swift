import EtcdWire
import KVClient
import KVCore

/// The summary of a fully verified snapshot. For Martlet that covers the trailing SHA-256, the
/// container's checksums and the content's hashes; for etcd, every page.
struct SnapshotSummary: Equatable {
    /// The state hash, which is equal on all members. For an etcd snapshot, the hash that `etcdutl
    /// snapshot status` prints.
    let hash: UInt64
    let revision: Int64
    let keyCount: Int
    let byteCount: Int

    init(file path: String) throws {
        let file = try SnapshotFile(path)
        try file.checkHash()
        byteCount = file.input.byteCount
        switch file.writer {
        case .martlet(let clusterID):
            let store = try file.loadStore(clusterID: clusterID)
            hash = store.stateHash
            revision = store.revision
            keyCount = Self.liveKeyCount(store)
        case .etcd:
            var store = StoreImport()
            let summary = try file.importStore(into: &store)
            hash = UInt64(summary.hash)
            revision = summary.revision
            keyCount = store.keyCount
        }
    }

    /// Counts the keys that exist at the snapshot's revision. The store's own count includes
    /// deleted keys that still have history.
    private static func liveKeyCount(_ store: borrowing Store) -> Int {
        var everything = RangeRequest()
        everything.key = [0]
        everything.rangeEnd = [0]
        everything.countOnly = true
        do throws(EtcdError) {
            return Int(try store.range(everything).count)
        } catch {
            preconditionFailure("counting all keys cannot fail: \(error)")
        }
    }
}

extension Printer {
    func snapshot(_ summary: SnapshotSummary) -> [UInt8] {
        let hash = String(summary.hash, radix: 16)
        let row = [
            hash, "\(summary.revision)", "\(summary.keyCount)",
            Self.size(Int64(summary.byteCount)),
        ]
        switch format {
        case .simple: return Array((row.joined(separator: ", ") + "\n").utf8)
        case .table:
            var table = Table(["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE"])
            table.add(row)
            return Array(table.text.utf8)
        case .json:
            return jsonLine(
                .object([
                    ("hash", .string(hash)), ("revision", .integer(summary.revision)),
                    ("totalKey", .integer(Int64(summary.keyCount))),
                    ("totalSize", .integer(Int64(summary.byteCount))),
                ]))
        }
    }
}
