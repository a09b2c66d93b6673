import DurableLog
import Replica

/// The source of a snapshot download: a temporary file, so that a slow client holds no view of the
/// store, or the view itself if the disk is full.
///
/// `@unchecked Sendable`: used on the snapshot thread only.
final class SnapshotSource: @unchecked Sendable {
    private let file: String
    private var stream: SnapshotStream?
    private var encoded: ArraySlice<UInt8> = []

    init(file: String) { self.file = file }

    /// Returns the snapshot's size, and whether a view is held until `close`.
    func open(
        _ job: SnapshotJob, on disk: inout some Disk
    ) throws(DiskError) -> (byteCount: Int, holdsView: Bool) {
        do throws(DiskError) {
            return (try job.write(to: file, on: &disk), false)
        } catch {
            guard error.kind == .noSpace else { throw error }
        }
        try disk.remove(file)
        var counted = SnapshotStream(job)
        var byteCount = 0
        while let bytes = counted.next() { byteCount += bytes.count }
        stream = SnapshotStream(job)
        return (byteCount, true)
    }

    /// Reads up to `byteCount` bytes. Each read must begin where the previous one ended.
    func read(offset: Int, byteCount: Int, on disk: inout some Disk) throws(DiskError) -> [UInt8] {
        if encoded.isEmpty {
            guard let bytes = stream?.next() else {
                return try disk.read(file, offset: offset, byteCount: byteCount)
            }
            encoded = bytes[...]
        }
        defer { encoded = encoded.dropFirst(byteCount) }
        return [UInt8](encoded.prefix(byteCount))
    }

    func close(on disk: inout some Disk) {
        stream = nil
        try? disk.remove(file)
    }
}
