import KVCore
import MartletDurableLog

/// Verifies and decodes a snapshot file from consecutive pieces. It yields the store only after the
/// last byte has been verified.
struct SnapshotLoader: ~Copyable {
    /// The name that errors give.
    private let file: String
    private var reader: SnapshotFileReader
    private var decoder: SnapshotDecoder
    private var byteCount: Int = 0

    init(file: String, clusterID: UInt64, limits: StoreLimits) {
        self.file = file
        reader = SnapshotFileReader(clusterID: clusterID)
        decoder = SnapshotDecoder(limits: limits)
    }

    /// Consumes the next piece. The loader must not be used after an error.
    mutating func feed(_ piece: [UInt8]) throws(LogError) {
        byteCount += piece.count
        do {
            var content: [[UInt8]] = []
            try reader.feed(piece) { content.append($0) }
            for bytes in content { try decoder.feed(bytes) }
        } catch MartletDurableLog.SnapshotError.corrupt(let offset, let reason) {
            throw .corrupt(file: file, offset: offset, reason: reason)
        } catch {
            throw .corrupt(file: file, offset: 0, reason: "it \(error)")
        }
    }

    consuming func finish() throws(LogError) -> LoadedSnapshot {
        let file: String = file
        let byteCount: Int = byteCount
        let reader: SnapshotFileReader = reader
        let store: Store
        do {
            try reader.finish()
            store = try decoder.finish()
        } catch {
            throw .corrupt(file: file, offset: 0, reason: "it \(error)")
        }
        guard let base = reader.base, store.appliedIndex == base.index else {
            throw .corrupt(file: file, offset: 0, reason: "its header does not match its content")
        }
        return LoadedSnapshot(base: base, byteCount: byteCount, store: TransferBox(store))
    }
}
