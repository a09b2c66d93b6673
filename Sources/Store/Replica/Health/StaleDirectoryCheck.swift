import MartletRaftCore

/// Keeps a restarted member out of consensus until its peers have checked that its data directory
/// is not stale.
///
/// The first peer to connect may be unable to detect a stale directory:
///
/// 1. n1 and n3 acknowledge a write, and n1's directory is rolled back.
/// 2. n2, which lags, gets n1's vote and becomes the leader without that write.
/// 3. Only then does n3 reach n1 and report the rollback.
///
/// The member therefore waits for all peers, for up to an election timeout.
///
/// Only the record of a peer that this member has dialed stops it, because a caller may be a copy
/// of that peer with a history of its own. Until it has dialed such an accuser, it stays silent
/// without a time limit: in step 3, n1 may be unable to reach n3.
struct StaleDirectoryCheck: ~Copyable {
    private var awaited: Set<MemberID> = []
    private var accusers: Set<MemberID> = []
    private let deadline: Microseconds

    init(of peers: [MemberID], deadline: Microseconds) {
        awaited = Set(peers)
        self.deadline = deadline
    }

    /// The time until which this member stays out of consensus, or 0 once all peers are accounted
    /// for.
    var silentUntil: Microseconds {
        guard accusers.isEmpty else { return .max }
        return awaited.isEmpty ? 0 : deadline
    }

    /// Records that a caller's record contradicts the directory. Returns whether that is news.
    mutating func accused(by peer: MemberID) -> Bool { accusers.insert(peer).inserted }

    /// Records that the process at a peer's URL has found no fault with the directory.
    mutating func cleared(by peer: MemberID) { accusers.remove(peer) }

    /// Records that a peer has sent its directory record, or is known to be down.
    mutating func peerChecked(_ peer: MemberID) { awaited.remove(peer) }
}
