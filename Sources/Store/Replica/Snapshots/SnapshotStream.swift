import KVCore
import MartletBounds
import MartletDurableLog

/// The bytes of a snapshot file, encoded and compressed in chunks. Every stream of one job yields
/// the same bytes.
public struct SnapshotStream: ~Copyable {
    private let job: SnapshotJob
    private var writer = SnapshotFileWriter()
    private var encoder: SnapshotEncoder
    private var pieceCount = 0
    /// Whether the last chunk has been returned.
    private(set) var isFinished = false

    /// Creates a stream at the start of the job's snapshot.
    public init(_ job: SnapshotJob) {
        self.job = job
        encoder = SnapshotEncoder(job.view, blockBytes: job.blockBytes)
    }

    /// Returns the next chunk, or nil after the last.
    public mutating func next() -> [UInt8]? {
        guard !isFinished else { return nil }
        pieceCount += 1
        guard pieceCount > 1 else { return writer.header(base: job.base, clusterID: job.clusterID) }
        guard let content = encoder.next(maxBytes: job.pieces.frameBytes) else {
            isFinished = true
            return writer.end()
        }
        if pieceCount > 2 { Bound.snapshotFrame.reached() }
        return writer.frames(content)
    }
}
