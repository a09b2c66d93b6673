import ByteCoding
import DurableLog

/// Marks a directory that was restored without a member list, and so became a cluster of one.
package struct LoneRestore: SealedRecord {
    package static let file: String = "restored-alone"
    package static let magic: [UInt8] = Array("MARTONE\n".utf8)

    /// Distinguishes the mark from one that an interrupted restore has left.
    private let clusterID: UInt64

    package init(_ identity: DirectoryIdentity) { clusterID = identity.clusterID }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        clusterID = try reader.integer()
    }

    package func appendBody(to bytes: inout [UInt8]) { bytes.append(littleEndian: clusterID) }

    /// Whether this directory has the mark.
    package static func marks(
        _ identity: DirectoryIdentity, on disk: inout some Disk
    ) throws(LogError) -> Bool {
        try read(from: &disk)?.clusterID == identity.clusterID
    }
}
