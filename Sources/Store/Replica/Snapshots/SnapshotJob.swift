import KVCore
import MartletDurableLog
import MartletRaftCore

/// The result of writing a snapshot of the member's own state.
public enum SnapshotOutcome: Sendable {
    /// The snapshot is durable under its final name.
    case written(index: LogIndex, byteCount: Int)
    /// The snapshot could not be written, and the log is unchanged.
    case failed(index: LogIndex, LogError)
}

/// A self-contained job that writes a snapshot, on any thread.
public struct SnapshotJob: Sendable {
    /// The log position and membership at which the snapshot is taken.
    public let base: LogBase
    let clusterID: UInt64
    let view: StoreView
    let pieces: SnapshotChunkSizes
    let blockBytes: Int

    /// Writes the snapshot to a temporary file, verifies it and renames it.
    public func run(on disk: inout some Disk) -> SnapshotOutcome {
        let temporary: String = SnapshotName.outgoing
        do throws(LogError) {
            let byteCount: Int
            do throws(DiskError) {
                byteCount = try write(to: temporary, on: &disk)
            } catch {
                throw .disk(error)
            }
            try StoredSnapshot.publish(temporary, as: base.index, clusterID: clusterID, on: &disk)
            return .written(index: base.index, byteCount: byteCount)
        } catch {
            // Remove the partial file, because the log may need the remaining disk space.
            try? disk.remove(temporary)
            return .failed(index: base.index, error)
        }
    }

    /// Encodes, compresses and writes the snapshot to a file, and returns its size. The end of the
    /// file is not synced.
    public func write(to file: String, on disk: inout some Disk) throws(DiskError) -> Int {
        try disk.remove(file)
        var stream = SnapshotStream(self)
        var offset = 0
        while let bytes = stream.next() {
            try disk.write(file, offset: offset, bytes: bytes)
            if offset > 0, !stream.isFinished,
                pieces.isSyncDue(from: offset, to: offset + bytes.count)
            {
                try disk.sync(file)
            }
            offset += bytes.count
        }
        return offset
    }
}
