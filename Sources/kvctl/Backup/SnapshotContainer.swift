import ClientCommand
import DurableLog

/// The checksummed, compressed container around a snapshot's content.
enum SnapshotContainer {
    /// Verifies the container, and passes its content to `body` in chunks.
    static func read(
        _ file: InputFile, byteCount: Int, clusterID: UInt64,
        _ body: ([UInt8]) throws -> Void
    ) throws {
        var reader = SnapshotFileReader(clusterID: clusterID)
        do {
            try file.forEachPiece(of: byteCount) { bytes in
                var content: [[UInt8]] = []
                try reader.feed(bytes) { content.append($0) }
                for piece in content { try body(piece) }
            }
            try reader.finish()
        } catch let error as SnapshotError {
            throw CommandFailure("\(file.name) \(error)")
        }
    }
}
