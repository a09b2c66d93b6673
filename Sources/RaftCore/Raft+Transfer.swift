/// Leadership transfer (thesis 3.10).
extension Raft {
    mutating func transferLeadership(to wanted: MemberID?, now: Microseconds) {
        guard role == .leader, transfer == nil else { return }
        let target = wanted ?? bestSuccessor(now: now)
        guard let target, target != id, configuration.isVoter(target) else { return }
        transfer = Transfer(target: target, deadline: now + settings.electionTimeoutMicroseconds)
        finishTransferIfCaughtUp(target, now: now)
        if transfer != nil { replicate(to: target) }
    }

    /// Returns the best transfer target among the recently active voters. It prefers those with all
    /// committed entries, then the one that was sent the most entries, because a voter with a
    /// longer log would deny it a vote. Ties go to the highest match index.
    func bestSuccessor(now: Microseconds) -> MemberID? {
        func rank(_ voter: MemberID) -> (LogIndex, LogIndex, LogIndex) {
            let peer = progress[voter]!
            return (min(peer.match, commitIndex), peer.next, peer.match)
        }
        return configuration.voters
            .filter { voter in
                voter != id
                    && progress[voter]!.lastContact + settings.electionTimeoutMicroseconds >= now
            }
            .max { rank($0) < rank($1) }
    }

    /// Sends `timeoutNow` once the target has caught up. A target that lacks entries would lose its
    /// election.
    mutating func finishTransferIfCaughtUp(_ peer: MemberID, now: Microseconds) {
        guard role == .leader, transfer?.target == peer else { return }
        guard progress[peer]!.match == log.lastIndex else { return }
        send(.timeoutNow, to: peer)
        // Catching up took one round trip, and the target's vote request takes another.
        transfer?.deadline = now + settings.electionTimeoutMicroseconds
    }
}
