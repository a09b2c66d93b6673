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

    init(_ file: SnapshotFile) throws {
        try file.checkHash()
        byteCount = file.input.byteCount
        switch file.writer {
        case .martlet(let clusterID):
            var store: Store = try file.loadStore(clusterID: clusterID)
            hash = store.stateHash
            revision = store.revision
            keyCount = store.takeView().liveKeyCount
        case .etcd:
            var store = StoreImport()
            let summary = try file.importStore(into: &store)
            hash = UInt64(summary.hash)
            revision = summary.revision
            keyCount = store.keyCount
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
