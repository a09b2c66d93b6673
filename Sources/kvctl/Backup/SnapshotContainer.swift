import MartletClientCommand
import MartletDurableLog

/// The checksummed, compressed container around a snapshot's content.
enum SnapshotContainer {
    /// Verifies the container, and passes its content to `body` in chunks. `progress` receives the
    /// number of bytes read.
    static func read(
        _ file: InputFile, byteCount: Int, clusterID: UInt64, progress: (Int) -> Void,
        _ body: ([UInt8]) throws -> Void
    ) throws {
        var reader = SnapshotFileReader(clusterID: clusterID)
        var offset: Int = 0
        do {
            try file.forEachPiece(of: byteCount) { bytes in
                var content: [[UInt8]] = []
                try reader.feed(bytes) { content.append($0) }
                for piece in content { try body(piece) }
                offset += bytes.count
                progress(offset)
            }
            try reader.finish()
        } catch let error as SnapshotError {
            let remedy: String =
                switch error {
                case .corrupt, .truncated: "; use another copy or an older backup"
                case .unsupportedVersion, .foreign: ""
                }
            throw CommandFailure("\(file.name) \(error)\(remedy)")
        }
    }
}
