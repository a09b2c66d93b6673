import MartletByteCoding
import MartletDurableLog
import MartletRaftCore

/// A member's record of the restore that created its cluster. It is stored in the file `restore`,
/// and exchanged between the initial members.
///
/// Every restored directory starts as a cluster of its own, a *side*. `RestoreArbiter` merges the
/// sides. The layout is in docs/internals/storage-format.md.
package struct RestoreRecord: Equatable, Sendable {
    /// An initial member's progress in joining this side.
    package enum Presence: UInt8, Sendable {
        case absent
        /// The member was allowed to join this side, which therefore must not yield.
        case admitted
        /// This side's log has the member's directory ID.
        case joined
    }

    /// An initial member.
    package struct Member: Equatable, Sendable {
        package var id: MemberID
        package var name: String
        package var urls: [String]
        package var presence = Presence.absent
        package var isRemoved = false
        /// Set while the member is known to be on a side that cannot be merged with this one.
        package var conflict: Conflict?

        package init(id: MemberID, name: String, urls: [String]) {
            self.id = id
            self.name = name
            self.urls = urls
        }
    }

    /// Another side that cannot be merged with this one.
    package struct Conflict: Equatable, Sendable {
        package var clusterID: UInt64
        package var hasSameSource: Bool
        package var hasClientWrites: Bool
        /// False for a cluster without a record, such as the one that the backup was taken from.
        package var isRestored: Bool = true
    }

    /// The steps in which a side yields to another.
    package enum Phase: UInt8, Sendable {
        case active
        /// The side has lost and proposes nothing.
        case stopped
        /// The member must move its files aside and join another side.
        case yielded
    }

    /// Identifies the source of the restore and its initial members.
    package var fingerprint: [UInt8]
    package var clusterID: UInt64
    /// The member that owns this record.
    package var memberID: MemberID
    /// The member whose restored directory began this side.
    package var founderID: MemberID
    package var members: [Member]
    /// Whether clients are rejected until a majority of the initial members has joined.
    package var waitsForMajority: Bool
    package var hasClientWrites = false
    /// Whether a member of this side was restored with `--fence`.
    package var fencesSource: Bool = false
    package var phase = Phase.active

    /// The record of a newly restored directory.
    package init(
        fingerprint: [UInt8], identity: DirectoryIdentity, members: [Member], waitsForMajority: Bool
    ) {
        self.fingerprint = fingerprint
        clusterID = identity.clusterID
        memberID = identity.memberID
        founderID = identity.memberID
        self.members = members
        self.waitsForMajority = waitsForMajority
        for index in members.indices where members[index].id == founderID {
            self.members[index].presence = .joined
        }
    }

    /// The owner's entry; nil for a member that was added later.
    package var own: Member? { members.first { $0.id == memberID } }
    /// Whether the owner's directory was made by the restore rather than by joining.
    package var isFounder: Bool { memberID == founderID }
    /// Whether an owner without a data directory is in the middle of joining a side.
    package var isJoining: Bool { phase == .yielded || !isFounder }

    var size: Int { members.count { $0.presence != .absent } }
    var joinedCount: Int { members.count { $0.presence == .joined } }
    /// Whether no initial member is still expected.
    var isComplete: Bool { members.allSatisfy { $0.presence == .joined || $0.isRemoved } }
    /// Whether this side has a majority or all expected members, and so serves regardless of other
    /// sides.
    var isEstablished: Bool { 2 * joinedCount > members.count || isComplete }
    var canYield: Bool { isFounder && !hasClientWrites && size == 1 }

    /// Ranks sides by client writes, then by size, then by the founder's name.
    func outranks(_ other: RestoreRecord) -> Bool {
        if hasClientWrites != other.hasClientWrites { return hasClientWrites }
        if size != other.size { return size > other.size }
        return (founderName, clusterID) < (other.founderName, other.clusterID)
    }

    private var founderName: String { members.first { $0.id == founderID }?.name ?? "" }

    /// Returns the side that a member without data joins, or nil if it must wait.
    ///
    /// - Parameter previous: The member's record, if it has yielded.
    package static func sideToJoin(
        among sides: [RestoreRecord], previous: RestoreRecord?
    ) -> RestoreRecord? {
        let sides = sides.filter {
            $0.phase == .active && (previous == nil || $0.fingerprint == previous?.fingerprint)
        }
        if let established = sides.first(where: \.isEstablished) { return established }
        // Only the operator can choose between two backups.
        guard sides.allSatisfy({ $0.fingerprint == sides[0].fingerprint }) else { return nil }
        return sides.min { $0.outranks($1) }
    }

    /// The record of a member that this side has admitted.
    package func inherited(by member: MemberID, previous: RestoreRecord?) -> RestoreRecord {
        var record = self
        record.memberID = member
        record.waitsForMajority = waitsForMajority || previous?.waitsForMajority == true
        for index in members.indices where members[index].id == member {
            record.members[index].conflict = nil
        }
        return record
    }
}

// MARK: - Encoding

extension RestoreRecord: SealedRecord {
    package static let file: String = "restore"
    package static let magic: [UInt8] = Array("MARTRST\n".utf8)

    package func appendBody(to bytes: inout [UInt8]) {
        func bits(_ flags: Bool...) -> UInt8 {
            flags.reversed().reduce(0) { $0 << 1 | ($1 ? 1 : 0) }
        }
        bytes.append(lengthPrefixed: fingerprint)
        for number in [clusterID, memberID, founderID] { bytes.append(littleEndian: number) }
        bytes += [phase.rawValue, bits(waitsForMajority, hasClientWrites, fencesSource)]
        bytes.append(littleEndian: UInt32(members.count))
        for member in members {
            bytes.append(littleEndian: member.id)
            bytes.append(lengthPrefixed: member.name.utf8)
            bytes.append(strings: member.urls)
            let conflict = member.conflict
            bytes.append(member.presence.rawValue)
            bytes.append(
                bits(
                    member.isRemoved, conflict?.hasSameSource == true,
                    conflict?.hasClientWrites == true, conflict?.isRestored == false))
            bytes.append(littleEndian: conflict?.clusterID ?? 0)
        }
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        fingerprint = [UInt8](try reader.lengthPrefixed())
        clusterID = try reader.integer()
        memberID = try reader.integer()
        founderID = try reader.integer()
        guard let phase = Phase(rawValue: try reader.integer()) else {
            throw MalformedBytes("unknown phase")
        }
        self.phase = phase
        let flags = try reader.integer(UInt8.self)
        waitsForMajority = flags & 1 != 0
        hasClientWrites = flags & 2 != 0
        fencesSource = flags & 4 != 0
        members = try reader.list(elementBytes: 26) { reader throws(MalformedBytes) in
            try Self.member(from: &reader)
        }
    }

    private static func member(from reader: inout ByteReader) throws(MalformedBytes) -> Member {
        var member = Member(
            id: try reader.integer(), name: try reader.string(),
            urls: try reader.strings())
        guard let presence = Presence(rawValue: try reader.integer()) else {
            throw MalformedBytes("unknown presence")
        }
        let flags = try reader.integer(UInt8.self)
        let clusterID = try reader.integer(UInt64.self)
        member.presence = presence
        member.isRemoved = flags & 1 != 0
        if clusterID != 0 {
            member.conflict = Conflict(
                clusterID: clusterID, hasSameSource: flags & 2 != 0,
                hasClientWrites: flags & 4 != 0,
                isRestored: flags & 8 == 0)
        }
        return member
    }
}

// MARK: - Storage

extension RestoreRecord {
    /// The record that applies to a directory with this identity, or with none yet.
    package static func load(
        from disk: inout some Disk, identity: DirectoryIdentity?
    ) throws(LogError) -> RestoreRecord? {
        guard let record = try read(from: &disk) else { return nil }
        // Anything else was left by an interrupted restore.
        let applies = identity.map { $0.clusterID == record.clusterID } ?? record.isJoining
        return applies ? record : nil
    }

    /// The subdirectory that keeps the files of a side that has yielded. The data directory itself
    /// cannot be renamed: it is often a mount point, or the only writable path.
    package var yieldedDirectory: String { Self.yieldedPrefix + String(clusterID, radix: 16) }
    package static let yieldedPrefix: String = "yielded-"

    /// Moves the member's files to `yieldedDirectory`, which must exist. After a crash it is
    /// repeated: the record stays `yielded` until the member is admitted elsewhere.
    package func setFilesAside(on disk: inout some Disk) throws(LogError) {
        precondition(phase == .yielded, "only a side that has yielded may move its files aside")
        do throws(DiskError) {
            for file in try disk.list()
            where ["identity", "starts", StartIndexes.file].contains(file) || file.hasPrefix("log-")
                || SnapshotName.index(file) != nil
            {
                try disk.rename(file, to: "\(yieldedDirectory)/\(file)")
            }
            try disk.syncDirectory()
        } catch {
            throw .disk(error)
        }
    }
}
