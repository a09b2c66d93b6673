import MartletByteCoding
import MartletRaftCore
import MartletReplica
import NIOCore

/// A request about a restore, sent on a separate peer connection.
///
/// Layout: magic (8 bytes), kind u8, then the fields. The response is a `RestoreRecord`, or one
/// zero byte for none.
enum RestoreInquiry: Equatable, Sendable {
    /// Requests the receiver's record, and carries the sender's if it has one.
    case exchange(RestoreRecord?)
    /// Requests admission to the receiver's restored cluster. The response is a record if it is
    /// granted.
    case admission(clusterID: UInt64, member: MemberID)

    private static let magic = Array("MARTREST".utf8)

    func encoded() -> [UInt8] {
        switch self {
        case .exchange(let record): return Self.magic + [0] + (record?.encoded() ?? [])
        case .admission(let clusterID, let member):
            var bytes = Self.magic + [1]
            bytes.append(littleEndian: clusterID)
            bytes.append(littleEndian: member)
            return bytes
        }
    }

    /// Decodes a request. Returns nil if the frame is not one.
    init?(_ frame: [UInt8]) {
        guard frame.starts(with: Self.magic), frame.count > Self.magic.count else { return nil }
        let body = Array(frame.dropFirst(Self.magic.count + 1))
        switch (frame[Self.magic.count], body.count) {
        case (0, 0): self = .exchange(nil)
        case (0, _):
            guard let record = RestoreRecord(body) else { return nil }
            self = .exchange(record)
        case (1, 16): self = .admission(clusterID: body.integer(at: 0), member: body.integer(at: 8))
        default: return nil
        }
    }

    static func response(_ record: RestoreRecord?) -> [UInt8] { record?.encoded() ?? [0] }

    /// Sends the request. A peer that is reachable may still have no record.
    func send(
        to endpoint: Endpoint, by dialer: PeerDialer
    ) -> EventLoopFuture<(isReachable: Bool, record: RestoreRecord?)> {
        dialer.exchange(encoded(), with: endpoint).map {
            switch $0 {
            case .response(let frame): (true, RestoreRecord(frame))
            case .closed, .certificateRejected: (true, nil)
            case .unreachable: (false, nil)
            }
        }
    }
}
