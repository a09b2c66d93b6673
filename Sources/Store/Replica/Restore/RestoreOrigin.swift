import MartletByteCoding
import MartletDurableLog

/// Where a restored cluster comes from. Clients use it to tell a replacement of their cluster from a
/// copy. The restore writes it, and members pass it on to those that join them.
package struct RestoreOrigin: DirectoryMark, Equatable, Sendable {
    package static let file: String = "origin"
    package static let magic: [UInt8] = Array("MARTORG\n".utf8)

    package let clusterID: UInt64
    /// The cluster whose data was restored; nil if that is unknown, as for a snapshot of etcd.
    package var sourceClusterID: UInt64?
    /// The cluster that any member of this one fences.
    package var supersededClusterID: UInt64?
    /// The time of the restore since 1970, by the holder's clock; nil before release 0.9.0.
    package var restoredAtMicroseconds: UInt64?

    package init(
        clusterID: UInt64, source: UInt64? = nil, superseded: UInt64? = nil,
        restoredAtMicroseconds: UInt64? = nil
    ) {
        self.clusterID = clusterID
        sourceClusterID = source
        supersededClusterID = superseded
        self.restoredAtMicroseconds = restoredAtMicroseconds
    }

    /// Whether no restore is known.
    package var isEmpty: Bool { self == RestoreOrigin(clusterID: clusterID) }

    /// Adds the facts that only the other has. No fact changes, so members soon have nothing to add.
    package func adding(_ other: RestoreOrigin) -> RestoreOrigin {
        guard other.clusterID == clusterID else { return self }
        return RestoreOrigin(
            clusterID: clusterID, source: sourceClusterID ?? other.sourceClusterID,
            superseded: supersededClusterID ?? other.supersededClusterID,
            restoredAtMicroseconds: restoredAtMicroseconds ?? other.restoredAtMicroseconds)
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        clusterID = try reader.integer()
        sourceClusterID = try Self.optional(from: &reader)
        supersededClusterID = try Self.optional(from: &reader)
        restoredAtMicroseconds = try Self.optional(from: &reader)
    }

    private static func optional(from reader: inout ByteReader) throws(MalformedBytes) -> UInt64? {
        let number: UInt64 = try reader.integer()
        return number == 0 ? nil : number
    }

    package func appendBody(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: clusterID)
        for number in [sourceClusterID, supersededClusterID, restoredAtMicroseconds] {
            bytes.append(littleEndian: number ?? 0)
        }
    }
}
