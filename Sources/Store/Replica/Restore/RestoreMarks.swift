import ByteCoding
import DurableLog

/// A file whose presence records how a data directory was created.
package protocol DirectoryMark: SealedRecord {
    /// Distinguishes the mark from one that an interrupted restore has left.
    var clusterID: UInt64 { get }

    init(clusterID: UInt64)
}

extension DirectoryMark {
    package init(_ identity: DirectoryIdentity) { self.init(clusterID: identity.clusterID) }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(clusterID: try reader.integer())
    }

    package func appendBody(to bytes: inout [UInt8]) { bytes.append(littleEndian: clusterID) }

    /// Whether this directory has the mark.
    package static func marks(
        _ identity: DirectoryIdentity, on disk: inout some Disk
    ) throws(LogError) -> Bool {
        try read(from: &disk)?.clusterID == identity.clusterID
    }
}

/// Marks every directory that a restore has created, from release 0.7.0 on.
package struct RestoreMark: DirectoryMark {
    package static let file: String = "restored"
    package static let magic: [UInt8] = Array("MARTNEW\n".utf8)

    package let clusterID: UInt64

    package init(clusterID: UInt64) { self.clusterID = clusterID }
}

/// Marks a directory that was restored without a member list, and so became a cluster of one.
package struct LoneRestore: DirectoryMark {
    package static let file: String = "restored-alone"
    package static let magic: [UInt8] = Array("MARTONE\n".utf8)

    package let clusterID: UInt64

    package init(clusterID: UInt64) { self.clusterID = clusterID }
}
