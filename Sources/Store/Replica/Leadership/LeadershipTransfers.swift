import EtcdWire
import RaftCore

/// MoveLeader requests, which wait until a leadership transfer has succeeded or timed out.
struct LeadershipTransfers {
    /// Clients that wait for a member to lead.
    private var moves: [(request: RequestID, target: MemberID)] = []
    /// Whether leadership was being handed over when the clock was last looked at.
    private var wasTransferring = false

    /// Hands leadership to a member that the client names. As in etcd only the leader does.
    mutating func accept(
        _ request: ClientRequest, _ node: inout NodeState, _ preference: inout LeaderPreference
    ) throws(RequestFailure) {
        let target = try parse { () throws(WireError) -> UInt64 in
            var reader = WireReader(request.body[...])
            var target: UInt64 = 0
            while let tag = try reader.nextTag() {
                if tag.fieldNumber == 1 {
                    target = try reader.readUInt64(tag)
                } else {
                    try reader.skip(tag)
                }
            }
            return target
        }
        guard node.core.isLeader else { throw RequestFailure(.notLeader, detail: "") }
        guard node.core.configuration.isVoter(target) else {
            throw RequestFailure(.badLeaderTransferee, detail: "it is no voter of this cluster")
        }
        guard target != node.id else {
            preference.hold(term: node.core.term, node)
            return node.respond(request.id, [])
        }
        // This precedes the order to campaign, on the same connection.
        if node.announcesPlacement(to: target) {
            let hold: [UInt8] = PeerCodec.encode(.leaderHold(node.core.term + 1))
            node.effects.append(.sendPeer(to: target, frame: hold))
        }
        node.core.step(.transferLeadership(to: target), now: node.now)
        moves.append((request.id, target))
    }

    /// Somebody leads now, or still: as wished, or not.
    mutating func end(successor: MemberID, _ node: inout NodeState) {
        for move in moves {
            if move.target == successor {
                node.respond(move.request, [])
            } else {
                node.fail(
                    move.request, .timeout,
                    detail: "the member didn't take over; is it up, and has it room on its disk?")
            }
        }
        moves.removeAll()
    }

    /// Whether a transfer has ended since the last call with this member still the leader.
    mutating func endIfAborted(_ node: inout NodeState) -> Bool {
        let isAborted = wasTransferring && node.core.isLeader && !node.core.isTransferring
        wasTransferring = node.core.isTransferring
        if isAborted { end(successor: node.id, &node) }
        return isAborted
    }
}
