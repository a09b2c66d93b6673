import MartletClientCommand
import MartletDurableLog

/// Verifies the block checksums of a download that cannot be read back. The client itself checks the
/// trailing SHA-256, which is all that a snapshot of etcd has.
struct DownloadCheck {
    private(set) var byteCount: Int = 0
    private var writer: SnapshotFile.Writer?
    private var reader: SnapshotFileReader?
    /// The bytes that may be the hash, or that are too few to show the writer.
    private var held: [UInt8] = []

    mutating func take(_ bytes: [UInt8]) throws(CommandFailure) {
        byteCount += bytes.count
        held += bytes
        if writer == nil {
            writer = SnapshotFile.Writer(start: held)
            if case .martlet(let id) = writer {
                reader = SnapshotFileReader(clusterID: id, decompresses: false)
            }
        }
        guard writer != nil || held.count > SnapshotLineage.maxBytes else { return }
        let content: [UInt8] = held.dropLast(SnapshotFile.hashByteCount)
        held.removeFirst(content.count)
        do throws(SnapshotError) { try reader?.feed(content) { _ in } } catch {
            throw Self.failure("\(error)")
        }
    }

    mutating func finish() throws(CommandFailure) {
        guard writer != nil else { throw Self.failure("is not a snapshot") }
        do throws(SnapshotError) { try reader?.finish() } catch { throw Self.failure("\(error)") }
    }

    private static func failure(_ cause: String) -> CommandFailure {
        CommandFailure("the download \(cause); check the member, and try again")
    }
}
