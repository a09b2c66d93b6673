import MartletByteCoding
import MartletDurableLog
import MartletRaftCore

/// The file `purges`: the purges up to a log index that may still have values in the directory.
///
/// It needs no order among other writes. If it is older than the snapshot, damaged or missing, the
/// member only erases once more than it has to.
///
/// Body, little-endian: directory ID 2 × u64, index u64, count u32, revisions × i64.
struct PurgeRecord: Sendable {
    /// The file may outlive the other files of the directory, but must not apply to their successors.
    let directory: DirectoryID
    let index: LogIndex
    let revisions: [Int64]
}

extension PurgeRecord: SealedRecord {
    static let file: String = "purges"
    static let magic: [UInt8] = Array("MARTPRG\n".utf8)

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        directory = DirectoryID(high: try reader.integer(), low: try reader.integer())
        index = try reader.integer()
        revisions = try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
            try reader.integer(Int64.self)
        }
    }

    func appendBody(to bytes: inout [UInt8]) {
        for number in [directory.high, directory.low, index] { bytes.append(littleEndian: number) }
        bytes.append(littleEndian: UInt32(revisions.count))
        for revision in revisions { bytes.append(littleEndian: revision) }
    }
}
