import MartletByteCoding
import MartletReplica

/// The response to a `Fence`, which is sent on a separate peer connection.
///
/// Layout: kind u8, then the fields.
enum FenceResponse: Equatable, Sendable {
    /// The fence is durable. `members` is the membership of the sender's cluster.
    case fenced(members: [FencingPlan.Target])
    /// The sender is fenced until it restarts, because it could not save the fence.
    case notSaved
    /// The sender belongs to this other cluster.
    case otherCluster(UInt64)

    func encoded() -> [UInt8] {
        var bytes: [UInt8]
        switch self {
        case .fenced(let members):
            bytes = [0]
            bytes.append(littleEndian: UInt32(members.count))
            for member in members { member.append(to: &bytes) }
        case .notSaved: bytes = [1]
        case .otherCluster(let id):
            bytes = [2]
            bytes.append(littleEndian: id)
        }
        return bytes
    }

    /// Decodes a response. Returns nil if the frame is malformed.
    init?(_ frame: [UInt8]) {
        guard let response = try? frame[...].parsed(Self.read) else { return nil }
        self = response
    }

    private static func read(_ reader: inout ByteReader) throws(MalformedBytes) -> FenceResponse {
        switch try reader.integer(UInt8.self) {
        case 0:
            return .fenced(
                members: try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
                    try FencingPlan.Target(from: &reader)
                })
        case 1: return .notSaved
        case 2: return .otherCluster(try reader.integer())
        case let other: throw MalformedBytes("unknown response \(other)")
        }
    }
}
