/// The processes that have connected as one member, and which of them is admitted.
///
/// A new process replaces the previous one, which is normally dead. If both run, on copies of one
/// data directory, they would replace each other forever. A replaced process therefore returns
/// only with evidence that it is the member.
struct PeerIncarnations {
    /// The number of incarnations that each list retains.
    private static let maxCount: Int = 64

    private var admitted: UInt64?
    private var replaced: [UInt64] = []
    /// The processes that have responded at the member's peer URL, in order of first appearance.
    private var responders: [UInt64] = []
    private(set) var currentResponder: UInt64?

    /// Records which process responds at the member's peer URL, or nil if none does.
    mutating func setResponder(_ incarnation: UInt64?) {
        currentResponder = incarnation
        guard let incarnation, !responders.contains(incarnation) else { return }
        responders = responders.suffix(Self.maxCount - 1) + [incarnation]
    }

    /// Admits the sender of a hello, unless another process has precedence.
    ///
    /// - Parameters:
    ///   - sender: The incarnation in the hello.
    ///   - onRecord: The incarnation in the cluster's record, which lags behind a start.
    ///   - isConnected: Whether the admitted process still has its connection.
    /// - Returns: Whether the sender is now the admitted process.
    mutating func admit(_ sender: UInt64, onRecord: UInt64?, isConnected: Bool) -> Bool {
        if replaced.contains(sender), sender != onRecord {
            // The record has precedence, because it is the same for all peers. It cannot decide
            // alone: a process that is rejected can never get its start recorded.
            let isRecordedProcessConnected: Bool = admitted == onRecord && isConnected
            guard !isRecordedProcessConnected, hasKeptPeerURL(sender) else { return false }
        }
        if let admitted, admitted != sender {
            replaced.removeAll { $0 == sender }
            replaced = replaced.suffix(Self.maxCount - 1) + [admitted]
        }
        admitted = sender
        return true
    }

    /// Entries and vote requests go to the peer URL. A process that has lost the URL to another,
    /// even briefly, may lack what that one has acknowledged.
    private func hasKeptPeerURL(_ incarnation: UInt64) -> Bool {
        incarnation == currentResponder && incarnation == responders.last
    }
}
