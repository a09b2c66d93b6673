import KVCore
import MartletDurableLog

/// A leader's snapshot while it arrives. Each piece is written to a temporary file and decoded at
/// once, so that the member only has to verify the file's checksums after the transfer.
///
/// Invariant: the file gets a snapshot's name only when it is complete, verified and synced.
///
/// `@unchecked Sendable`: all methods run on the thread that owns the disk.
package final class IncomingSnapshot: @unchecked Sendable {
    /// The number of bytes between syncs. A member that lacks a snapshot writes no log that a long
    /// sync could delay, so this only bounds the last one.
    private static let syncBytes: Int = 16 << 20

    private let clusterID: UInt64
    /// Nil after `finish`, `discard` or an error.
    private var loader: SnapshotLoader?
    private var byteCount: Int = 0

    package init(clusterID: UInt64, limits: StoreLimits) {
        self.clusterID = clusterID
        loader = SnapshotLoader(file: SnapshotName.incoming, clusterID: clusterID, limits: limits)
    }

    /// Stores and decodes the next piece. An error discards the snapshot, and later pieces are ignored.
    package func append(_ piece: [UInt8], on disk: inout some Disk) throws(LogError) {
        guard loader != nil else { return }
        do throws(LogError) {
            try write(piece, on: &disk)
            try loader?.feed(piece)
        } catch {
            discard(on: &disk)
            throw error
        }
    }

    private func write(_ piece: [UInt8], on disk: inout some Disk) throws(LogError) {
        let start: Int = byteCount
        byteCount += piece.count
        do throws(DiskError) {
            if start == 0 { try disk.remove(SnapshotName.incoming) }
            try disk.write(SnapshotName.incoming, offset: start, bytes: piece)
            if byteCount / Self.syncBytes > start / Self.syncBytes {
                try disk.sync(SnapshotName.incoming)
            }
        } catch {
            throw .disk(error)
        }
    }

    /// Makes the snapshot durable under its final name. Returns nil if it was discarded before.
    package func finish(on disk: inout some Disk) throws(LogError) -> LoadedSnapshot? {
        guard let loader = loader.take() else { return nil }
        do throws(LogError) {
            let snapshot: LoadedSnapshot = try loader.finish()
            try StoredSnapshot.publish(
                SnapshotName.incoming, as: snapshot.base.index, clusterID: clusterID, on: &disk)
            return snapshot
        } catch {
            try? disk.remove(SnapshotName.incoming)
            throw error
        }
    }

    /// Frees the memory and the file of an unfinished snapshot. On a full disk, the log needs that space.
    package func discard(on disk: inout some Disk) {
        guard loader != nil else { return }
        loader = nil
        try? disk.remove(SnapshotName.incoming)
    }
}
