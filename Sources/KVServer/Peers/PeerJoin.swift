import KVCore
import MartletByteCoding
import MartletRaftCore

/// A request for the cluster and member IDs that belong to some peer URLs. A member sends it when
/// it has no data or suspects a duplicate bootstrap.
///
/// Layout: magic (8 bytes), count u32, peer URLs × {length u32, UTF-8}.
struct PeerJoin: Equatable, Sendable {
    private static let magic = Array("MARTJOIN".utf8)

    /// The sender's advertised peer URLs.
    var peerURLs: [String]

    init(peerURLs: [String]) { self.peerURLs = peerURLs }

    func encoded() -> [UInt8] { Self.magic + [UInt8](texts: peerURLs) }

    /// Decodes a request. Returns nil if the frame is not one.
    init?(_ frame: [UInt8]) {
        guard frame.starts(with: Self.magic),
            let urls = try? frame.dropFirst(Self.magic.count).parsed({
                reader throws(MalformedBytes) in
                try reader.texts()
            })
        else { return nil }
        peerURLs = urls
    }

    /// A member that has already run, with its recorded data directory.
    struct Occupant: Equatable, Sendable {
        var clusterID: UInt64
        var memberID: MemberID
        var name: String
        var directoryID: [UInt8]
        /// Whether the responder has a leader, which shows that its cluster is live.
        var hasLeader: Bool
    }

    /// The response to a join request. Layout: kind u8, then the fields in order.
    enum Response: Equatable, Sendable {
        /// The member was added and has never been started.
        case welcome(clusterID: UInt64, memberID: MemberID, membership: MembershipRecord)
        /// No member has any of the requested URLs. `members` lists the members' URLs.
        case unknown(members: [String])
        /// The member with this URL has already run with a data directory.
        case taken(Occupant)
        /// The responder has no data either, and will bootstrap with these IDs once all peers
        /// respond.
        case bootstrapping(clusterID: UInt64, memberID: MemberID)

        func encoded() -> [UInt8] {
            var bytes: [UInt8] = []
            switch self {
            case .welcome(let cluster, let member, let membership):
                bytes.append(0)
                bytes.append(littleEndian: cluster)
                bytes.append(littleEndian: member)
                bytes.append(lengthPrefixed: membership.encode())
            case .unknown(let members):
                bytes.append(1)
                bytes += [UInt8](texts: members)
            case .taken(let occupant):
                bytes.append(2)
                bytes.append(littleEndian: occupant.clusterID)
                bytes.append(littleEndian: occupant.memberID)
                bytes.append(lengthPrefixed: occupant.name.utf8)
                bytes.append(lengthPrefixed: occupant.directoryID)
                bytes.append(occupant.hasLeader ? 1 : 0)
            case .bootstrapping(let cluster, let member):
                bytes.append(3)
                bytes.append(littleEndian: cluster)
                bytes.append(littleEndian: member)
            }
            return bytes
        }

        /// Decodes a response. Returns nil if the frame is malformed.
        init?(_ frame: [UInt8]) {
            let response = try? frame[...].parsed { reader throws(MalformedBytes) -> Response in
                switch try reader.integer(UInt8.self) {
                case 0:
                    let cluster = try reader.integer(UInt64.self)
                    let member = try reader.integer(UInt64.self)
                    let record = [UInt8](try reader.lengthPrefixed())
                    guard let membership = MembershipRecord.decode(record[...]) else {
                        throw MalformedBytes("the membership record is malformed")
                    }
                    return .welcome(clusterID: cluster, memberID: member, membership: membership)
                case 1: return .unknown(members: try reader.texts())
                case 2:
                    return .taken(
                        Occupant(
                            clusterID: try reader.integer(), memberID: try reader.integer(),
                            name: try reader.string(),
                            directoryID: [UInt8](try reader.lengthPrefixed()),
                            hasLeader: try reader.integer(UInt8.self) != 0))
                case 3:
                    return .bootstrapping(
                        clusterID: try reader.integer(), memberID: try reader.integer())
                case let other: throw MalformedBytes("unknown response \(other)")
                }
            }
            guard let response else { return nil }
            self = response
        }
    }
}

extension PeerJoin {
    /// Returns the response of a member of a running cluster.
    func response(
        clusterID: UInt64, members: [ClusterMember],
        onRecord: (MemberID) -> (directoryID: [UInt8], hasLeader: Bool)
    ) -> Response {
        // Ignore case and scheme: operators type these URLs, and the cluster may be migrating to or
        // from TLS.
        func endpoints(_ urls: [String]) -> Set<String> {
            Set(urls.compactMap { try? Endpoint($0.lowercased(), flag: "a peer URL").address })
        }
        let wanted = endpoints(peerURLs)
        guard
            let member = members.first(where: { !endpoints($0.peerURLs).isDisjoint(with: wanted) })
        else {
            return .unknown(members: members.flatMap(\.peerURLs))
        }
        let record = onRecord(member.id)
        guard record.directoryID.isEmpty else {
            return .taken(
                PeerJoin.Occupant(
                    clusterID: clusterID, memberID: member.id, name: member.name,
                    directoryID: record.directoryID, hasLeader: record.hasLeader))
        }
        return .welcome(
            clusterID: clusterID, memberID: member.id,
            membership: MembershipRecord(
                members: members.map { .init(id: $0.id, peerURLs: $0.peerURLs, role: $0.role) },
                removedIDs: []))
    }
}

extension [UInt8] {
    fileprivate init(texts: [String]) {
        self = []
        append(littleEndian: UInt32(texts.count))
        for text in texts { append(lengthPrefixed: text.utf8) }
    }
}

extension ByteReader {
    fileprivate mutating func texts() throws(MalformedBytes) -> [String] {
        try list(elementBytes: 4) { reader throws(MalformedBytes) in try reader.string() }
    }
}
