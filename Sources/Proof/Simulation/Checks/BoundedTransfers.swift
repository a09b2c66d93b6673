import MartletRaftCore

/// Checks that a leader keeps the entries after a snapshot that it has delivered, so that a peer needs
/// a bounded number of transfers.
///
/// A transfer is wasted if the leader starts another before the peer has any later entry, because it has
/// discarded those. Each erasure may waste one. A leader also gives up a peer that the writes outrun.
struct BoundedTransfers {
    /// A process erases once for each snapshot of unknown origin: the one that it has started with or
    /// installed, and the files before that.
    private static let erasuresWithoutPurge: Int = 2

    private struct Delivery {
        var term: Term
        var index: LogIndex
        /// The transfers before it that were wasted in a row.
        var wasted: Int
        var hasArrived: Bool = false
    }

    /// The leader's last transfer to each peer.
    private var transfers: [MemberID: Delivery] = [:]

    /// Returns the snapshot that a peer has last received in this term, unless a later transfer failed.
    func delivered(to peer: MemberID, term: Term) -> LogIndex? {
        transfers[peer].flatMap { $0.hasArrived && $0.term == term ? $0.index : nil }
    }

    mutating func arrived(at peer: MemberID) { transfers[peer]?.hasArrived = true }

    /// - Parameters:
    ///   - isLastWasted: Whether the snapshot that `delivered` returns was wasted without an excuse.
    ///   - purges: The number of purges in the run so far.
    mutating func began(
        _ index: LogIndex, to peer: MemberID, term: Term, isLastWasted: Bool, purges: Int
    ) throws(Violation) {
        let wasted: Int = isLastWasted ? (transfers[peer]?.wasted ?? 0) + 1 : 0
        transfers[peer] = Delivery(term: term, index: index, wasted: wasted)
        Check.boundedTransfers.decided()
        guard wasted > Self.erasuresWithoutPurge + purges else { return }
        throw Violation("BoundedTransfers", "\(peer) has received \(wasted) snapshots in vain")
    }
}
