/// A hello whose record contradicts this member's data directory.
///
/// Either the directory is stale, or the caller is a copy of a peer that has run elsewhere, as in
/// a rehearsal. Both look the same, but no peer URL leads to the copy.
struct Accusation {
    enum Verdict {
        case stop
        /// Reject the caller, and go on.
        case dismiss
        /// Reject the caller, and do not vote until the process at its peer URL has been asked.
        case suspend
    }

    /// The caller's incarnation.
    let caller: UInt64
    /// The incarnation that responds at the peer URL of the caller's member, if any does.
    let responder: UInt64?
    let isOnlyVoter: Bool
    /// Whether the cluster has recorded the start of this member's process.
    let isStartRecorded: Bool

    var verdict: Verdict {
        if let responder { return responder == caller ? .stop : .dismiss }
        // It needs no peer to accept writes, so silence would not keep it from being a second cluster.
        if isOnlyVoter { return .stop }
        // A majority has accepted this process, and a peer's downtime must not let a copy halt it.
        return isStartRecorded ? .dismiss : .suspend
    }
}
