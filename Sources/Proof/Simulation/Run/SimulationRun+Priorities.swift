import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// Leader priorities: the transfers during a run, and where leadership settles at its end.
extension SimulationRun {
    /// Leadership must return to a preferred member within this many election timeouts.
    private static let returnElectionTimeouts: Microseconds = 10
    /// Longer than any backoff or hold that the faults may have left, on the slowest clock.
    private static let settleElectionTimeouts: Microseconds = 90

    func priority(of member: Member) -> UInt8 {
        scenario.priorities.isEmpty
            ? MemberPlacement.defaultPriority
            : scenario.priorities[member.position % scenario.priorities.count]
    }

    func checkTransfer(from leader: Member, to target: MemberID) {
        log("n\(leader.id) prefers n\(target) as the leader")
        let isUpwards: Bool = priority(of: members[Int(target) - 1]) > priority(of: leader)
        guarded { () throws(Violation) in
            try preferredTransfers.observeTransfer(
                from: leader.id, to: target, isUpwards: isUpwards, now: now)
        }
    }

    /// Checks that a member with a full disk does not offer to lead.
    func checkPlacement(in frame: [UInt8], sentBy member: Member) {
        guard preferredTransfers.isDiskFull(of: member.id),
            case .placement(_, let canLead) = try? PeerCodec.decode(frame, from: member.id, to: 0)
        else { return }
        Check.placementOfFullDisk.decided()
        if canLead { report("PreferredTransfers", "n\(member.id) offers to lead with a full disk") }
    }

    /// Checks at the end of a run that leadership settles on a preferred member. It must return
    /// there in time after a transfer, but not while a manual transfer holds.
    func checkPreferredLeader() {
        guard violation == nil, !scenario.priorities.isEmpty,
            let configuration = healedLeader?.process?.replica.configuration
        else { return }
        let voters: [Member] = healed.map { members[$0] }.filter { configuration.isVoter($0.id) }
        guard let best = voters.map(priority).max(),
            let worst = voters.min(by: { priority(of: $0) < priority(of: $1) })
        else { return }
        expectLeader(ofPriority: best, within: Self.settleElectionTimeouts)
        guard priority(of: worst) < best, let first = healedLeader else { return }

        deliver(.transferLeadership(to: worst.id), to: first)
        run(electionTimeouts: 2)
        expectLeader(ofPriority: best, within: Self.returnElectionTimeouts - 2)
        guard let second = healedLeader else { return }

        var request: [UInt8] = []
        WireWriter.appendUInt64(1, worst.id, to: &request)
        sendOperatorRequest(.moveLeader, request, at: second)
        run(electionTimeouts: 2)
        let wasMoved: Bool = healedLeader === worst
        run(electionTimeouts: 4)
        require(!wasMoved || healedLeader === worst, "n\(worst.id) did not keep a manual transfer")
        expectLeader(ofPriority: best, within: 2 * Self.returnElectionTimeouts)
    }

    /// Checks that a member of at least this priority becomes the leader in time and stays the
    /// leader.
    private func expectLeader(ofPriority best: UInt8, within electionTimeouts: Microseconds) {
        var isPreferred: Bool { healedLeader.map { priority(of: $0) >= best } ?? false }
        for _ in 0..<electionTimeouts where !isPreferred { run(electionTimeouts: 1) }
        require(isPreferred, "no member of priority \(best) leads")
        run(electionTimeouts: 5)
        require(isPreferred, "leadership left the members of priority \(best)")
    }

    private func run(electionTimeouts count: Microseconds) {
        runUntil(now + count * scenario.settings.raft.electionTimeoutMicroseconds)
    }

    private func require(_ condition: Bool, _ fault: String) {
        guarded { () throws(Violation) in
            Check.preferredLeader.decided()
            guard condition else { throw Violation("PreferredLeader", fault) }
        }
    }
}
