import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import NIOCore

/// The first frame on a connection between members. The response is a `PeerWelcome`.
///
/// Layout, little-endian: magic (8 bytes), lowest and highest protocol version u16 each, link kind
/// u8, cluster id u64, sender id u64, receiver id u64, directory id 2 × u64, incarnation u64. Then
/// follow the sender's capabilities u32, its peer URL with length u32, and its optional
/// ``DirectoryRecord`` for the receiver. A hello without them still decodes, so that its
/// sender gets a refusal with a remedy.
struct PeerHello: Equatable, Sendable {
    /// The purpose of a connection. Snapshots use a separate one, so that they never delay
    /// heartbeats.
    enum LinkKind: UInt8, Sendable {
        case main = 0
        case snapshot = 1
    }

    static let magic: [UInt8] = Array("MARTPEER".utf8)
    static let version: UInt16 = 2

    var lowestVersion: UInt16 = version
    var highestVersion: UInt16 = version
    var kind: LinkKind
    var clusterID: UInt64
    var sender: MemberID
    var receiver: MemberID
    var directoryID: DirectoryID
    var incarnation: UInt64
    var capabilities = PeerCapabilities()
    /// The sender's peer URL; empty if it sent none.
    var url = ""
    /// The sender's record of the receiver's data directory.
    var record: DirectoryRecord?

    func encoded() -> [UInt8] {
        var buffer = ByteBuffer()
        buffer.writeBytes(Self.magic)
        buffer.writeInteger(lowestVersion, endianness: .little)
        buffer.writeInteger(highestVersion, endianness: .little)
        buffer.writeInteger(kind.rawValue)
        for value in [
            clusterID, sender, receiver, directoryID.high, directoryID.low, incarnation,
        ] {
            buffer.writeInteger(value, endianness: .little)
        }
        buffer.writeInteger(capabilities.bits, endianness: .little)
        buffer.writeInteger(UInt32(url.utf8.count), endianness: .little)
        buffer.writeString(url)
        if let record { buffer.writeBytes(record.encode()) }
        return [UInt8](buffer: buffer)
    }

    init(
        kind: LinkKind, clusterID: UInt64, sender: MemberID, receiver: MemberID,
        directoryID: DirectoryID, incarnation: UInt64, url: String = "",
        record: DirectoryRecord? = nil
    ) {
        self.kind = kind
        self.clusterID = clusterID
        self.sender = sender
        self.receiver = receiver
        self.directoryID = directoryID
        self.incarnation = incarnation
        self.url = url
        self.record = record
    }

    /// Decodes a hello. Returns nil if the frame is not one.
    init?(_ frame: [UInt8]) {
        var frame = ByteBuffer(bytes: frame)
        guard frame.readBytes(length: 8) == Self.magic,
            let lowest = frame.readInteger(endianness: .little, as: UInt16.self),
            let highest = frame.readInteger(endianness: .little, as: UInt16.self),
            let kind = frame.readInteger(as: UInt8.self).flatMap(LinkKind.init(rawValue:))
        else { return nil }
        var numbers: [UInt64] = []
        for _ in 0..<6 {
            guard let number = frame.readInteger(endianness: .little, as: UInt64.self) else {
                return nil
            }
            numbers.append(number)
        }
        lowestVersion = lowest
        highestVersion = highest
        self.kind = kind
        clusterID = numbers[0]
        sender = numbers[1]
        receiver = numbers[2]
        directoryID = DirectoryID(high: numbers[3], low: numbers[4])
        incarnation = numbers[5]
        capabilities = PeerCapabilities(
            bits: frame.readInteger(endianness: .little, as: UInt32.self) ?? 0)
        guard let length = frame.readInteger(endianness: .little, as: UInt32.self) else { return }
        guard let bytes = frame.readBytes(length: Int(length)),
            let url = String(validating: bytes, as: UTF8.self)
        else { return nil }
        self.url = url
        record = DirectoryRecord.decode(ArraySlice(frame.readableBytesView))
    }
}

/// The response to a hello, which accepts or rejects the connection.
///
/// Layout: status u8 (0 welcome, 1 rejected, 2 removed from the cluster). A rejection continues
/// with the reason in UTF-8. A welcome continues with the protocol version u16 and the responder's
/// incarnation u64. Then follow its capabilities u32, its quota u64 and its optional
/// ``DirectoryRecord`` for the receiver. The highest byte of the capabilities is the responder's
/// limit on the cluster version, or 0.
enum PeerWelcome: Equatable, Sendable {
    private static let limitShift: UInt32 = 24

    case welcome(
        version: UInt16, incarnation: UInt64, profile: PeerProfile, record: DirectoryRecord?)
    case rejected(reason: String)
    /// The sender of the hello has been permanently removed from the cluster.
    case removed

    func encoded() -> [UInt8] {
        var buffer = ByteBuffer()
        switch self {
        case .welcome(let version, let incarnation, let profile, let record):
            buffer.writeInteger(UInt8(0))
            buffer.writeInteger(version, endianness: .little)
            buffer.writeInteger(incarnation, endianness: .little)
            let limit: UInt32 = UInt32(profile.versionLimit ?? 0) << Self.limitShift
            buffer.writeInteger(PeerCapabilities(of: profile).bits | limit, endianness: .little)
            buffer.writeInteger(profile.quotaBytes, endianness: .little)
            if let record { buffer.writeBytes(record.encode()) }
        case .rejected(let reason):
            buffer.writeInteger(UInt8(1))
            buffer.writeString(reason)
        case .removed: buffer.writeInteger(UInt8(2))
        }
        return [UInt8](buffer: buffer)
    }

    /// Decodes a response. Returns nil if the frame is malformed.
    init?(_ frame: [UInt8]) {
        var frame = ByteBuffer(bytes: frame)
        switch frame.readInteger(as: UInt8.self) {
        case 0:
            guard let version = frame.readInteger(endianness: .little, as: UInt16.self),
                let incarnation = frame.readInteger(endianness: .little, as: UInt64.self)
            else { return nil }
            let abilities = frame.readInteger(endianness: .little, as: UInt32.self) ?? 0
            let quota = frame.readInteger(endianness: .little, as: UInt64.self) ?? 0
            let limit = UInt8(abilities >> Self.limitShift)
            self = .welcome(
                version: version, incarnation: incarnation,
                profile: PeerProfile(
                    clusterVersion: PeerCapabilities(bits: abilities).clusterVersion,
                    quotaBytes: quota,
                    versionLimit: limit == 0 ? nil : limit),
                record: DirectoryRecord.decode(ArraySlice(frame.readableBytesView)))
        case 1: self = .rejected(reason: String(buffer: frame))
        case 2: self = .removed
        default: return nil
        }
    }
}
