import NIOCore
import SocketTransport

/// Asks one member who it takes this one for, on a connection of its own.
enum JoinInquiry {
    /// What comes of it.
    enum Reply: Equatable, Sendable {
        case answer(PeerJoin.Answer)
        /// It took the question and closed the connection: so does `00d0c9c`, and a member that is
        /// about to listen itself.
        case silence
        /// Nobody is there, or not in time.
        case nothing
    }

    /// - Parameter peerURLs: where the member that asks is to be reached.
    static func ask(
        _ member: Endpoint, for peerURLs: [String], by dialer: PeerDialer
    ) -> EventLoopFuture<Reply> {
        dialer.exchange(PeerJoin(peerURLs: peerURLs).encoded(), with: member).map {
            switch $0 {
            case .response(let frame): PeerJoin.Answer(frame).map(Reply.answer) ?? .silence
            case .closed: .silence
            case .unreachable: .nothing
            }
        }
    }

    /// The cluster that a member serves; nil if it has no data, is fenced or does not respond.
    static func clusterID(of member: Endpoint, by dialer: PeerDialer) -> EventLoopFuture<UInt64?> {
        // Only a response about a known URL names the cluster. Any other lists the known URLs.
        ask(member, for: [member.description], by: dialer).flatMap { reply in
            guard case .answer(.unknown(let known)) = reply else {
                return dialer.loop.makeSucceededFuture(reply)
            }
            return ask(member, for: known, by: dialer)
        }.map { (reply: Reply) -> UInt64? in
            switch reply {
            case .answer(.taken(let occupant)): occupant.clusterID
            case .answer(.welcome(let clusterID, _, _)): clusterID
            case .answer(.unknown), .answer(.founding), .silence, .nothing: nil
            }
        }
    }
}
