import KVCore
import MartletDurableLog
import MartletRaftCore

/// A snapshot read back from its file.
public struct LoadedSnapshot: Sendable {
    /// The log position and membership at which the snapshot was taken.
    public let base: LogBase
    /// The size of the snapshot file.
    public let byteCount: Int
    let store: TransferBox<Store>

    /// Reads, verifies and decodes a snapshot file. The error names the file.
    public static func load(
        _ file: String, from disk: inout some Disk, clusterID: UInt64, limits: StoreLimits,
        pieces: SnapshotChunkSizes = SnapshotChunkSizes()
    ) throws(LogError) -> LoadedSnapshot {
        var loader = SnapshotLoader(file: file, clusterID: clusterID, limits: limits)
        let size: Int?
        do throws(DiskError) { size = try disk.byteCount(of: file) } catch { throw .disk(error) }
        guard let size else { throw .missing(file: file, reason: "the log refers to it") }
        var piece: [UInt8] = []
        for offset in stride(from: 0, to: size, by: pieces.readBytes) {
            let count: Int = min(pieces.readBytes, size - offset)
            do throws(DiskError) {
                try disk.read(file, offset: offset, byteCount: count, into: &piece)
            } catch {
                throw .disk(error)
            }
            try loader.feed(piece)
        }
        return try loader.finish()
    }

    var mark: SnapshotMark {
        get throws(PeerFault) { try snapshotMark(base) }
    }
}

/// Converts a log base to Raft's snapshot mark.
func snapshotMark(_ base: LogBase) throws(PeerFault) -> SnapshotMark {
    guard let record = MembershipRecord.decode(base.configuration[...]) else {
        throw PeerFault(reason: "cannot decode the membership at entry \(base.index)")
    }
    return SnapshotMark(
        position: LogPosition(index: base.index, term: base.term, chain: base.chain),
        configuration: record.configuration)
}
