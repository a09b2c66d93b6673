import MartletRaftCore
import MartletReplica

/// Describes frames for the trace.
extension SimulationRun {
    func describe(_ frame: [UInt8], from: Int, to: Int) -> String {
        guard
            let message = try? PeerCodec.decode(
                frame, from: MemberID(from + 1), to: MemberID(to + 1))
        else { return "an undecodable frame" }
        return switch message {
        case .raft(let raft, _): "\(describe(raft.body)), term \(raft.term)"
        case .forward(let term, let envelopes): "forward \(envelopes.count) writes for term \(term)"
        case .forwardRejected(let refusal): "forwarded writes rejected: \(refusal.sequences)"
        case .leaseRequest(let call): "\(call.purpose) lease \(call.lease)"
        case .memberRequest(let call): "membership request (\(call.kind))"
        case .snapshotRequest(let index): "snapshot request for index \(index) or later"
        case .placement(let placement, let canLead):
            "priority \(placement.leaderPriority), \(canLead ? "can" : "cannot") lead"
        case .steppedDown(let term): "stepped down in term \(term)"
        case .majorityApplied(let index): "a majority has applied \(index)"
        case .applied(let index): "applied \(index)"
        case .leaderHold(let term): "hold the leadership of term \(term)"
        case .memberRejected(_, _, let message): "membership request rejected: \(message)"
        case .leaseResponse(let response): "lease response \(response.outcome)"
        }
    }

    private func describe(_ body: Message.Body) -> String {
        switch body {
        case .preVoteRequest(let claim):
            "pre-vote request, last entry \(claim.lastIndex)@\(claim.lastTerm)"
        case .preVoteResponse(let granted): granted ? "pre-vote granted" : "pre-vote rejected"
        case .voteRequest(let claim):
            "vote request, last entry \(claim.lastIndex)@\(claim.lastTerm)"
        case .voteResponse(let granted): granted ? "vote granted" : "vote rejected"
        case .append(let append):
            """
            append \(append.entries.count) after \(append.previous.label), commit \
            \(append.commitIndex)
            """
        case .appendResponse(let response):
            switch response.outcome {
            case .matched(let index): "append matched \(index)"
            case .rejected(let previous, let hint, let term):
                "append after \(previous) rejected, hint \(hint)@\(term)"
            }
        case .heartbeat(let heartbeat):
            "heartbeat, commit \(heartbeat.commitIndex), round \(heartbeat.round)"
        case .heartbeatResponse(let response): "heartbeat response, round \(response.round)"
        case .timeoutNow: "timeout now"
        case .readIndexRequest: "read index request"
        case .readIndexResponse(_, let index):
            index.map { "read index \($0)" } ?? "read index unknown"
        }
    }
}
