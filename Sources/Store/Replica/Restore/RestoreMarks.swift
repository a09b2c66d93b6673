import MartletByteCoding
import MartletDurableLog

/// A file that records how a data directory was created.
package protocol DirectoryMark: SealedRecord {
    /// Distinguishes the mark from one that an interrupted restore has left.
    var clusterID: UInt64 { get }
}

extension DirectoryMark {
    /// Returns nil unless this directory has the mark.
    package static func read(
        for identity: DirectoryIdentity, from disk: inout some Disk
    ) throws(LogError) -> Self? {
        try read(from: &disk).flatMap { $0.clusterID == identity.clusterID ? $0 : nil }
    }
}

/// Marks every directory that a restore has created, from release 0.7.0 on.
package struct RestoreMark: DirectoryMark, Sendable {
    package static let file: String = "restored"
    package static let magic: [UInt8] = Array("MARTNEW\n".utf8)

    package let clusterID: UInt64
    /// The cluster whose data was restored; nil if that is unknown, as for a snapshot of etcd.
    package let sourceClusterID: UInt64?

    package init(_ identity: DirectoryIdentity, source: UInt64?) {
        clusterID = identity.clusterID
        sourceClusterID = source
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        clusterID = try reader.integer()
        let source: UInt64 = try reader.integer()
        sourceClusterID = source == 0 ? nil : source
    }

    package func appendBody(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: clusterID)
        bytes.append(littleEndian: sourceClusterID ?? 0)
    }
}

/// Marks a directory that was restored without a member list, and so became a cluster of one.
package struct LoneRestore: DirectoryMark {
    package static let file: String = "restored-alone"
    package static let magic: [UInt8] = Array("MARTONE\n".utf8)

    package let clusterID: UInt64

    package init(_ identity: DirectoryIdentity) { clusterID = identity.clusterID }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        clusterID = try reader.integer()
    }

    package func appendBody(to bytes: inout [UInt8]) { bytes.append(littleEndian: clusterID) }
}
