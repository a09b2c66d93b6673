import MartletByteCoding

/// The cluster's record of a member's data directory, used to detect a stale copy.
///
/// Layout, little-endian: member u64, start u64, held index u64.
public struct DirectoryRecord: Equatable, Sendable {
    /// The ID of the member that owns the directory.
    public var member: UInt64
    /// The start ID of the member's latest process, which was first written to the directory.
    public var start: UInt64
    /// The index of a committed entry that the member's disk held.
    public var heldIndex: UInt64

    /// Creates a record.
    public init(member: UInt64, start: UInt64, heldIndex: UInt64) {
        self.member = member
        self.start = start
        self.heldIndex = heldIndex
    }

    /// Returns the encoded record.
    public func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        for number in [member, start, heldIndex] { bytes.append(littleEndian: number) }
        return bytes
    }

    /// Decodes a record, or returns nil if it is malformed.
    public static func decode(_ bytes: ArraySlice<UInt8>) -> DirectoryRecord? {
        try? bytes.parsed { reader throws(MalformedBytes) in try DirectoryRecord(&reader) }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            member: try reader.integer(), start: try reader.integer(),
            heldIndex: try reader.integer())
    }
}

/// A member's periodic report on its directory and state: the body of a `memberReport` entry.
///
/// Layout, little-endian: ``DirectoryRecord``, state check vote as index u64 and hash u64,
/// `opensCheck` u8.
public struct MemberReport: Equatable, Sendable {
    /// The state of the member's data directory.
    public var directory: DirectoryRecord
    /// The entry at which states are compared, or 0 if the report has no vote.
    public var checkIndex: UInt64
    /// The member's state hash at `checkIndex`.
    public var stateHash: UInt64
    /// Whether this entry starts a new comparison of states.
    public var opensCheck: Bool

    /// Creates a report.
    public init(
        directory: DirectoryRecord, checkIndex: UInt64, stateHash: UInt64, opensCheck: Bool
    ) {
        self.directory = directory
        self.checkIndex = checkIndex
        self.stateHash = stateHash
        self.opensCheck = opensCheck
    }

    /// Returns the encoded entry body.
    public func encode() -> [UInt8] {
        var bytes = directory.encode()
        bytes.append(littleEndian: checkIndex)
        bytes.append(littleEndian: stateHash)
        bytes.append(opensCheck ? 1 : 0)
        return bytes
    }

    /// Decodes an entry body, or returns nil if it is malformed.
    public static func decode(_ body: ArraySlice<UInt8>) -> MemberReport? {
        try? body.parsed { reader throws(MalformedBytes) in
            MemberReport(
                directory: try DirectoryRecord(&reader), checkIndex: try reader.integer(),
                stateHash: try reader.integer(), opensCheck: try reader.integer(UInt8.self) != 0)
        }
    }
}

/// The replicated state that member reports build up.
struct MemberReports: Equatable, Sendable {
    /// The directory records, in ascending order of member ID.
    var directories: [DirectoryRecord] = []
    var check = StateCheck()

    init() {}

    /// Returns the record of a member's directory, if it has reported one.
    func directory(of member: UInt64) -> DirectoryRecord? {
        directories.first { $0.member == member }
    }

    mutating func note(_ record: DirectoryRecord) {
        var record = record
        // The held index never decreases: a disk must retain every committed entry that it once
        // held.
        record.heldIndex = max(record.heldIndex, directory(of: record.member)?.heldIndex ?? 0)
        directories.removeAll { $0.member == record.member }
        directories.append(record)
        directories.sort { $0.member < $1.member }
    }

    mutating func removeAll(except members: [ClusterMember]) {
        func isGone(_ id: UInt64) -> Bool { !members.contains { $0.id == id } }
        directories.removeAll { isGone($0.member) }
        check.votes.removeAll { isGone($0.member) }
    }

    /// Encodes the reports for a snapshot.
    ///
    /// Layout, little-endian: list of directories; the check's index u64, state hash u64 and
    /// revision i64; list of votes {member u64, hash u64}; `isExtended` u8. Each list starts with
    /// its count u32.
    func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt32(directories.count))
        for record in directories { bytes.append(contentsOf: record.encode()) }
        bytes.append(littleEndian: check.index)
        bytes.append(littleEndian: check.hash)
        bytes.append(littleEndian: check.revision)
        bytes.append(littleEndian: UInt32(check.votes.count))
        for vote in check.votes {
            bytes.append(littleEndian: vote.member)
            bytes.append(littleEndian: vote.hash)
        }
        bytes.append(check.isExtended ? 1 : 0)
        return bytes
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        directories = try reader.list(elementBytes: 24) { reader throws(MalformedBytes) in
            try DirectoryRecord(&reader)
        }
        check.index = try reader.integer()
        check.hash = try reader.integer()
        check.revision = try reader.integer()
        check.votes = try reader.list(elementBytes: 16) { reader throws(MalformedBytes) in
            StateCheck.Vote(member: try reader.integer(), hash: try reader.integer())
        }
        check.isExtended = try reader.integer(UInt8.self) != 0
    }
}
