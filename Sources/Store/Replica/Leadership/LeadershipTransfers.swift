import EtcdWire
import MartletRaftCore

/// MoveLeader requests, which wait until a leadership transfer has succeeded or timed out.
struct LeadershipTransfers: ~Copyable {
    /// The pending MoveLeader requests and their targets.
    private var moves: [(request: RequestID, target: MemberID)] = []
    /// Whether a transfer was in progress at the last timer event.
    private var wasTransferring = false

    /// Starts a transfer to the member that the client names. As in etcd, only the leader accepts
    /// the request.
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
            throw RequestFailure(.badLeaderTransferee, detail: "the target is not a voter")
        }
        guard target != node.id else {
            preference.hold(term: node.core.term, node)
            return node.respond(request.id, [])
        }
        // This arrives before `timeoutNow`, because both use the same connection.
        let hold: [UInt8] = PeerCodec.encode(.leaderHold(node.core.term + 1))
        node.effects.append(.sendPeer(to: target, frame: hold))
        node.core.step(.transferLeadership(to: target), now: node.now)
        moves.append((request.id, target))
    }

    /// Completes the pending requests: those for `successor` succeed, and the others fail.
    mutating func end(successor: MemberID, _ node: inout NodeState) {
        for move in moves {
            if move.target == successor {
                node.respond(move.request, [])
            } else {
                node.fail(
                    move.request, .timeout,
                    detail:
                        """
                        the target did not become the leader; check that it is running and has \
                        free disk space
                        """
                )
            }
        }
        moves.removeAll()
    }

    /// Fails the pending requests and returns true if a transfer has ended with this member still
    /// the leader.
    mutating func endIfAborted(_ node: inout NodeState) -> Bool {
        let isAborted = wasTransferring && node.core.isLeader && !node.core.isTransferring
        wasTransferring = node.core.isTransferring
        if isAborted { end(successor: node.id, &node) }
        return isAborted
    }
}
