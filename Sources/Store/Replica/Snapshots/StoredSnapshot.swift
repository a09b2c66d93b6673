import MartletDurableLog

/// Reads a snapshot file in pieces, and verifies its checksums on the way.
///
/// `@unchecked Sendable`: all methods run on the thread that owns the disk.
package final class StoredSnapshot: @unchecked Sendable {
    private let file: String
    private let pieceBytes: Int
    private var reader: SnapshotFileReader
    private var offset: Int = 0

    package init(file: String, clusterID: UInt64, pieceBytes: Int) {
        self.file = file
        self.pieceBytes = pieceBytes
        reader = SnapshotFileReader(clusterID: clusterID, decompresses: false)
    }

    /// Returns the next piece, which is empty at the end of an intact file.
    package func nextPiece(from disk: inout some Disk) throws(LogError) -> [UInt8] {
        let piece: [UInt8]
        do throws(DiskError) {
            // An open descriptor can still read a deleted file.
            guard let size = try disk.byteCount(of: file) else {
                throw DiskError(kind: .missing, call: "read", file: file, reason: "no such file")
            }
            let count: Int = min(pieceBytes, size - offset)
            piece = count > 0 ? try disk.read(file, offset: offset, byteCount: count) : []
        } catch {
            throw .disk(error)
        }
        do throws(MartletDurableLog.SnapshotError) {
            if piece.isEmpty { try reader.finish() } else { try reader.feed(piece) { _ in } }
        } catch {
            guard case .corrupt(let place, let reason) = error else {
                throw .corrupt(file: file, offset: offset, reason: "it \(error)")
            }
            throw .corrupt(file: file, offset: place, reason: reason)
        }
        offset += piece.count
        return piece
    }

    /// Makes a temporary file durable under a snapshot's name. It reads the file back first, because
    /// the log and the older snapshot are about to be removed on its account.
    static func publish(
        _ temporary: String, as index: UInt64, clusterID: UInt64, on disk: inout some Disk
    ) throws(LogError) {
        do throws(DiskError) { try disk.sync(temporary) } catch { throw .disk(error) }
        let stored = StoredSnapshot(file: temporary, clusterID: clusterID, pieceBytes: 1 << 20)
        while try !stored.nextPiece(from: &disk).isEmpty {}
        do throws(DiskError) {
            try disk.rename(temporary, to: SnapshotName.file(index))
            try disk.syncDirectory()
        } catch {
            throw .disk(error)
        }
    }
}
