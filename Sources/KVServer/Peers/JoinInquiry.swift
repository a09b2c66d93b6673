import MartletSocketTransport
import NIOCore

/// Queries a peer, on a separate connection, for the identity that it has on record for this
/// member.
enum JoinInquiry {
    /// The outcome of an inquiry.
    enum Reply: Equatable, Sendable {
        case response(PeerJoin.Response)
        /// The peer closed the connection without responding. A proxy without its member does this,
        /// and so does a member that is about to start listening.
        case closed
        /// One side has rejected the other's certificate.
        case certificateRejected(reason: String)
        /// The peer was unreachable or timed out.
        case unreachable
    }

    /// - Parameter peerURLs: The peer URLs of the inquiring member.
    static func send(
        _ member: Endpoint, for peerURLs: [String], by dialer: PeerDialer
    ) -> EventLoopFuture<Reply> {
        dialer.exchange(PeerJoin(peerURLs: peerURLs).encoded(), with: member).map {
            switch $0 {
            case .response(let frame): PeerJoin.Response(frame).map(Reply.response) ?? .closed
            case .closed: .closed
            case .certificateRejected(let reason): .certificateRejected(reason: reason)
            case .unreachable: .unreachable
            }
        }
    }

    /// Returns the ID of a peer's cluster, or nil if the peer has no data, is fenced or does not
    /// respond.
    static func clusterID(of member: Endpoint, by dialer: PeerDialer) -> EventLoopFuture<UInt64?> {
        // A response includes the cluster ID only for a known URL. Otherwise it lists the known
        // URLs.
        send(member, for: [member.description], by: dialer).flatMap { reply in
            guard case .response(.unknown(let known)) = reply else {
                return dialer.loop.makeSucceededFuture(reply)
            }
            return send(member, for: known, by: dialer)
        }.map { (reply: Reply) -> UInt64? in
            switch reply {
            case .response(.taken(let occupant)): occupant.clusterID
            case .response(.welcome(let clusterID, _, _)): clusterID
            case .response(.unknown), .response(.bootstrapping), .closed, .certificateRejected,
                .unreachable:
                nil
            }
        }
    }
}
