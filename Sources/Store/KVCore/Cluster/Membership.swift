import MartletByteCoding

/// A member's role in consensus.
public enum MemberRole: UInt8, Sendable, CaseIterable {
    /// A voting member.
    case voter = 0
    /// A member that receives the log without voting, until an operator promotes it.
    case learner = 1
    /// A new member that becomes a voter automatically once it has caught up.
    case staging = 2
}

/// A member's entry in the replicated state.
public struct ClusterMember: Equatable, Sendable {
    /// The member ID, which is never reused after removal.
    public var id: UInt64
    /// The member's name; empty until it has announced itself.
    public var name: String
    /// The URLs at which peers reach the member.
    public var peerURLs: [String]
    /// The URLs at which clients reach the member; empty until it has announced itself.
    public var clientURLs: [String]
    /// The member's role in consensus.
    public var role: MemberRole
    /// The 16-byte ID of the member's data directory; empty until it has announced itself.
    public var directoryID: [UInt8]

    /// A member with these attributes.
    public init(
        id: UInt64, name: String = "", peerURLs: [String], clientURLs: [String] = [],
        role: MemberRole, directoryID: [UInt8] = []
    ) {
        self.id = id
        self.name = name
        self.peerURLs = peerURLs
        self.clientURLs = clientURLs
        self.role = role
        self.directoryID = directoryID
    }
}

/// The body of a `configuration` entry: all current members, and the IDs of all removed ones.
///
/// Layout, little-endian: count u32, count × {id u64, role u8, URL count u32, URLs × {length u32,
/// UTF-8}}, then removed count u32, removed × id u64. Both lists ascend by ID.
public struct MembershipRecord: Equatable, Sendable {
    /// The configuration of one member.
    public struct Item: Equatable, Sendable {
        /// The member ID.
        public var id: UInt64
        /// The URLs at which peers reach the member.
        public var peerURLs: [String]
        /// The member's role in consensus.
        public var role: MemberRole

        /// A member with these attributes.
        public init(id: UInt64, peerURLs: [String], role: MemberRole) {
            self.id = id
            self.peerURLs = peerURLs
            self.role = role
        }
    }

    /// The members, by ascending id.
    public var members: [Item]
    /// The IDs of removed members, in ascending order. They are never reused.
    public var removedIDs: [UInt64]

    /// Creates a record, and sorts both lists.
    public init(members: [Item], removedIDs: [UInt64]) {
        self.members = members.sorted { $0.id < $1.id }
        self.removedIDs = removedIDs.sorted()
    }

    /// Returns the encoded entry body.
    public func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt32(members.count))
        for member in members {
            bytes.append(littleEndian: member.id)
            bytes.append(member.role.rawValue)
            bytes.append(littleEndian: UInt32(member.peerURLs.count))
            for url in member.peerURLs { bytes.append(lengthPrefixed: url.utf8) }
        }
        bytes.append(littleEndian: UInt32(removedIDs.count))
        for id in removedIDs { bytes.append(littleEndian: id) }
        return bytes
    }

    /// Decodes an entry body, or returns nil if it is malformed.
    public static func decode(_ body: ArraySlice<UInt8>) -> MembershipRecord? {
        let record = try? body.parsed { reader throws(MalformedBytes) in
            let members = try reader.list(elementBytes: 13) {
                reader throws(MalformedBytes) -> Item in
                let id = try reader.integer(UInt64.self)
                guard let role = MemberRole(rawValue: try reader.integer()) else {
                    throw MalformedBytes()
                }
                let urls = try reader.list(elementBytes: 4) { reader throws(MalformedBytes) in
                    try reader.string()
                }
                return Item(id: id, peerURLs: urls, role: role)
            }
            let removed = try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
                try reader.integer(UInt64.self)
            }
            return MembershipRecord(members: members, removedIDs: removed)
        }
        guard let record, !hasRepetition(record.members.map(\.id)),
            !hasRepetition(record.removedIDs)
        else { return nil }
        return record
    }

    private static func hasRepetition(_ sorted: [UInt64]) -> Bool {
        zip(sorted, sorted.dropFirst()).contains { $0 == $1 }
    }
}

/// The body of a `memberAttributes` entry: the attributes that a member announces when it starts.
///
/// Layout, little-endian: id u64, name {length u32, UTF-8}, URL count u32, URLs × {length u32,
/// UTF-8}, directory ID 16 bytes.
public struct MemberAttributes: Equatable, Sendable {
    /// The length of a directory ID, in bytes.
    public static let directoryIDBytes = 16

    /// The member ID.
    public var id: UInt64
    /// The member's name.
    public var name: String
    /// The URLs at which clients reach the member.
    public var clientURLs: [String]
    /// The 16-byte ID of the member's data directory.
    public var directoryID: [UInt8]

    /// Creates the attributes of a member. `directoryID` must have 16 bytes.
    public init(id: UInt64, name: String, clientURLs: [String], directoryID: [UInt8]) {
        precondition(directoryID.count == MemberAttributes.directoryIDBytes)
        self.id = id
        self.name = name
        self.clientURLs = clientURLs
        self.directoryID = directoryID
    }

    /// Returns the encoded entry body.
    public func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: id)
        bytes.append(lengthPrefixed: name.utf8)
        bytes.append(littleEndian: UInt32(clientURLs.count))
        for url in clientURLs { bytes.append(lengthPrefixed: url.utf8) }
        bytes.append(contentsOf: directoryID)
        return bytes
    }

    /// Decodes an entry body, or returns nil if it is malformed.
    public static func decode(_ body: ArraySlice<UInt8>) -> MemberAttributes? {
        try? body.parsed { reader throws(MalformedBytes) in
            MemberAttributes(
                id: try reader.integer(), name: try reader.string(),
                clientURLs: try reader.list(elementBytes: 4) { reader throws(MalformedBytes) in
                    try reader.string()
                },
                directoryID: [UInt8](try reader.bytes(directoryIDBytes)))
        }
    }
}

/// The current members, and the IDs of removed members, which must not be reused.
struct MemberTable: Equatable, Sendable {
    /// The members, in ascending order of ID.
    var members: [ClusterMember] = []
    /// The removed IDs, in ascending order.
    var removedIDs: [UInt64] = []
    var reports = MemberReports()

    /// Applies a configuration. Existing members keep their announced attributes.
    mutating func apply(_ record: MembershipRecord) {
        let known = members
        members = record.members.map { item in
            var member =
                known.first { $0.id == item.id }
                ?? ClusterMember(id: item.id, peerURLs: item.peerURLs, role: item.role)
            member.peerURLs = item.peerURLs
            member.role = item.role
            return member
        }
        reports.removeAll(except: members)
        // Keep removed IDs forever, even if a record omits some.
        let merged = (removedIDs + record.removedIDs).sorted()
        removedIDs = merged.indices.filter { $0 == 0 || merged[$0] != merged[$0 - 1] }
            .map { merged[$0] }
    }

    /// Applies a member's announced attributes. Returns false if the member does not exist.
    mutating func apply(_ attributes: MemberAttributes) -> Bool {
        guard let index = members.firstIndex(where: { $0.id == attributes.id }) else {
            return false
        }
        members[index].name = attributes.name
        members[index].clientURLs = attributes.clientURLs
        members[index].directoryID = attributes.directoryID
        return true
    }
}
