/// The processes that have connected as one member, and which of them is admitted.
///
/// A new process replaces the previous one, which is normally dead. If both run, on copies of one
/// data directory, they would replace each other forever. A replaced process therefore returns
/// only with evidence that it is the member.
struct PeerIncarnations {
    /// What is known about the member when a hello arrives.
    struct Evidence {
        /// The incarnation in the cluster's record, which lags behind a start.
        var onRecord: UInt64?
        /// The incarnation that responds at the member's peer URL.
        var atPeerURL: UInt64?
        /// Whether the admitted process still has its connection.
        var isConnected: Bool
    }

    /// The number of replaced incarnations to retain.
    private static let maxReplaced: Int = 64

    private var admitted: UInt64
    private var replaced: [UInt64] = []

    init(first: UInt64) { admitted = first }

    /// Admits the sender of a hello, or returns false if another process has precedence.
    mutating func admit(_ sender: UInt64, given evidence: Evidence) -> Bool {
        guard sender != admitted else { return true }
        guard !replaced.contains(sender) || mayReturn(sender, given: evidence) else { return false }
        replaced.removeAll { $0 == sender }
        replaced = replaced.suffix(Self.maxReplaced - 1) + [admitted]
        admitted = sender
        return true
    }

    /// The record has precedence, because it is the same for all peers. It cannot decide alone: a
    /// process that is rejected can never get its start recorded.
    private func mayReturn(_ sender: UInt64, given evidence: Evidence) -> Bool {
        if sender == evidence.onRecord { return true }
        if admitted == evidence.onRecord, evidence.isConnected { return false }
        return sender == evidence.atPeerURL
    }
}
