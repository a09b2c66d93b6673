/// Chooses the voters to which a leader sends a read round.
///
/// At a low read rate, all voters get the round, and the first quorum of responses confirms it. At
/// a high rate, only enough voters for a quorum get it, because waking the others costs more than
/// it saves (three members on two cores, 64 connections with one read each: 37.6 µs of CPU per read
/// with all voters, 29.6 µs with a quorum; with 2 connections, a quorum alone is 18 % slower).
/// Heartbeats still go to all voters, and the fastest to respond are chosen until the next
/// heartbeat.
struct RoundVoters: Equatable, Sendable {
    /// The voters that get read rounds, or nil for all.
    private(set) var chosen: [MemberID]?
    /// The peers in the order in which they responded to the last heartbeat.
    private var quickest: [MemberID] = []
    private var heartbeatRound: UInt64 = 0

    mutating func answered(_ peer: MemberID, round: UInt64) {
        guard round >= heartbeatRound, !quickest.contains(peer) else { return }
        quickest.append(peer)
    }

    /// Chooses the voters, just before a heartbeat with its own round is sent.
    ///
    /// - Parameters:
    ///   - isBusy: Whether the read rate since the last heartbeat was high.
    ///   - count: The number of peers needed to complete a quorum.
    mutating func choose(
        _ count: Int, of configuration: Configuration, isBusy: Bool, heartbeatRound: UInt64
    ) {
        let voters = quickest.filter(configuration.isVoter)
        chosen = isBusy && voters.count >= count ? Array(voters.prefix(count)) : nil
        quickest.removeAll(keepingCapacity: true)
        self.heartbeatRound = heartbeatRound
    }

    mutating func chooseEveryone() { chosen = nil }
}
