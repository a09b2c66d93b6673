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
        var reader = SnapshotFileReader(clusterID: clusterID)
        var decoder = SnapshotDecoder(limits: limits)
        do {
            guard let size = try disk.byteCount(of: file) else {
                throw LogError.missing(file: file, reason: "the log refers to it")
            }
            var offset = 0
            while offset < size {
                let count = min(pieces.readBytes, size - offset)
                let piece = try disk.read(file, offset: offset, byteCount: count)
                var content: [[UInt8]] = []
                try reader.feed(piece) { content.append($0) }
                for bytes in content { try decoder.feed(bytes) }
                offset += count
            }
            try reader.finish()
            let store = try decoder.finish()
            guard let base = reader.base, store.appliedIndex == base.index else {
                throw LogError.corrupt(
                    file: file, offset: 0, reason: "its header does not match its content")
            }
            return LoadedSnapshot(base: base, byteCount: size, store: TransferBox(store))
        } catch let error as DiskError {
            throw .disk(error)
        } catch let error as LogError {
            throw error
        } catch {
            throw .corrupt(file: file, offset: 0, reason: "it \(error)")
        }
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
