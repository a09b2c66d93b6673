import KVCore
import MartletByteCoding
import MartletDurableLog

/// The file `fencing` of a directory restored with `--fence`: the source cluster's members, and
/// which of them are settled. The layouts are in docs/internals/storage-format.md.
package struct FencingPlan: SealedRecord, Equatable, Sendable {
    package struct Target: Equatable, Sendable {
        package var name: String
        package var peerURLs: [String]
        /// Whether the member has confirmed the fence, or its address now belongs to the restored
        /// cluster.
        package var isSettled: Bool = false

        package init(_ member: ClusterMember) {
            name = member.name.isEmpty ? String(member.id, radix: 16) : member.name
            peerURLs = member.peerURLs
        }

        package init(from reader: inout ByteReader) throws(MalformedBytes) {
            name = try reader.string()
            peerURLs = try reader.strings()
        }

        package func append(to bytes: inout [UInt8]) {
            bytes.append(lengthPrefixed: name.utf8)
            bytes.append(strings: peerURLs)
        }
    }

    package static let file: String = "fencing"
    package static let magic: [UInt8] = Array("MARTFNG\n".utf8)
    /// Bounds what the source cluster's members can add to the plan.
    private static let maxTargets: Int = 256

    package let sourceClusterID: UInt64
    private let restoredClusterID: UInt64
    /// The `RestoreRecord`'s fingerprint, which survives a merge of restored members. Empty if
    /// there is no record.
    private let fingerprint: [UInt8]
    package var targets: [Target]

    package init(
        sourceClusterID: UInt64, members: [ClusterMember], restored identity: DirectoryIdentity,
        restore: RestoreRecord?
    ) {
        self.sourceClusterID = sourceClusterID
        restoredClusterID = identity.clusterID
        fingerprint = restore?.fingerprint ?? []
        targets = members.map(Target.init)
    }

    /// Adds the members that joined the source cluster, or moved, after the backup.
    package mutating func add(_ members: [Target]) {
        for member in members where targets.count < Self.maxTargets {
            let known: Set<String> = Set(targets.flatMap(\.peerURLs))
            if known.isDisjoint(with: member.peerURLs), !member.peerURLs.isEmpty {
                targets.append(member)
            }
        }
    }

    /// Loads this directory's plan. A plan left by an interrupted restore is ignored, because it
    /// must not fence any member.
    package static func load(
        from disk: inout some Disk, identity: DirectoryIdentity, restore: RestoreRecord?
    ) throws(LogError) -> FencingPlan? {
        guard let plan = try read(from: &disk) else { return nil }
        let applies: Bool =
            plan.restoredClusterID == identity.clusterID || plan.fingerprint == restore?.fingerprint
        return applies ? plan : nil
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        sourceClusterID = try reader.integer()
        restoredClusterID = try reader.integer()
        fingerprint = [UInt8](try reader.lengthPrefixed())
        targets = try reader.list(elementBytes: 9) { reader throws(MalformedBytes) in
            var target = try Target(from: &reader)
            target.isSettled = try reader.integer(UInt8.self) != 0
            return target
        }
    }

    package func appendBody(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: sourceClusterID)
        bytes.append(littleEndian: restoredClusterID)
        bytes.append(lengthPrefixed: fingerprint)
        bytes.append(littleEndian: UInt32(targets.count))
        for target in targets {
            target.append(to: &bytes)
            bytes.append(target.isSettled ? 1 : 0)
        }
    }
}

/// The file `fenced` of a superseded member, which is also the request to fence it.
package struct Fence: SealedRecord, Equatable, Sendable {
    package static let file: String = "fenced"
    package static let magic: [UInt8] = Array("MARTFNC\n".utf8)
    /// The prefix by which `kvctl doctor` recognizes a fenced member's notice.
    package static let noticePrefix: String = "fenced: "

    /// The superseded cluster.
    package let clusterID: UInt64
    package let successorClusterID: UInt64

    package init(clusterID: UInt64, successorClusterID: UInt64) {
        self.clusterID = clusterID
        self.successorClusterID = successorClusterID
    }

    /// Cause and remedy, for clients and operators.
    package var notice: String {
        """
        \(Self.noticePrefix)cluster \(String(successorClusterID, radix: 16)) was restored from this \
        one and supersedes it; use that cluster. To lift the fence, stop this member, delete the file \
        "\(Self.file)" in its data directory, and start it
        """
    }

    package static func load(
        from disk: inout some Disk, identity: DirectoryIdentity
    ) throws(LogError) -> Fence? {
        try read(from: &disk).flatMap { $0.clusterID == identity.clusterID ? $0 : nil }
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        clusterID = try reader.integer()
        successorClusterID = try reader.integer()
    }

    package func appendBody(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: clusterID)
        bytes.append(littleEndian: successorClusterID)
    }
}
