/// An action that the shell must perform. The effects of one flush are executed in order, but a
/// `persist` may still be running while later ones execute.
public enum Effect: Equatable, Sendable {
    /// Write records to disk, then report `persisted` with the token.
    case persist(Persist)
    /// Send a message. Loss, delay, duplication and reordering are tolerated.
    case send(Message)
    /// Apply the entries up to this index, which are committed.
    case commit(through: LogIndex)
    /// A read batch may be served once the member has applied this index.
    case readReady(context: UInt64, index: LogIndex)
    /// A read batch cannot be served now. Retry it when a leader is known.
    case readFailed(context: UInt64)
    /// Read these entries from disk for an append to the peer, then report `logRead`.
    case readLog(for: MemberID, range: ClosedRange<LogIndex>)
    /// The peer needs compacted entries. Stream the newest snapshot, then report `snapshotSent`.
    case sendSnapshot(to: MemberID)
    /// Write a snapshot, because a peer needs one and none exists yet.
    case wantSnapshot
    /// Replace the applied state with the snapshot that was just received.
    case restoreSnapshot(SnapshotMark)
    /// This member has become the leader. Its first entry is a no-op at this index.
    case becameLeader(term: Term, noOpIndex: LogIndex)
    /// Another member is the leader, or the leader is unknown.
    case following(leader: MemberID?, term: Term)
    /// The leader's log has a different history at the same index and term. The member must stop.
    case diverged(index: LogIndex, leader: MemberID)
    /// The peer sent a message that violates the protocol. The message was ignored.
    case peerFault(MemberID, reason: String)
}

/// One atomic, ordered write to the member's log stream.
///
/// The records take effect in the order of the fields. Persists complete in the order of tokens.
public struct Persist: Equatable, Sendable {
    /// Identifies this write in the `persisted` event.
    public var token: UInt64
    /// Replaces the whole log with a snapshot that is already durable in its own file.
    public var reset: SnapshotMark?
    /// Removes the previously written entries after this index.
    public var truncation: LogIndex?
    /// Appends these entries.
    public var entries: ClosedRange<LogIndex>?
    /// Records the term and vote.
    public var hardState: HardState?
    /// The messages that may be sent only after this write is durable.
    public var thenSend: [Message]
}

/// An input from the shell to the Raft state machine.
public enum Event: Equatable, Sendable {
    /// Time has passed, and deadlines may be due.
    case timer
    /// A message arrived.
    case receive(Message)
    /// The write with this token and all earlier writes are durable.
    case persisted(token: UInt64)
    /// The entries requested by `readLog` are available until the next flush.
    case logRead(for: MemberID, range: ClosedRange<LogIndex>)
    /// The link to a peer is up. Messages that were in flight before are lost.
    case peerConnected(MemberID)
    /// The link to a peer is down.
    case peerDisconnected(MemberID)
    /// The leader's process has exited: its link broke and a reconnect was refused.
    case leaderProcessGone(leader: MemberID, term: Term)
    /// A snapshot transfer has succeeded or failed.
    case snapshotSent(to: MemberID, succeeded: Bool)
    /// A snapshot from this leader is complete and durable in its own file.
    case snapshotReceived(SnapshotMark, from: MemberID, term: Term)
    /// A snapshot of the member's own state is durable.
    case snapshotWritten(SnapshotMark)
    /// Transfer leadership to this voter, or to the most suitable one (thesis 3.10).
    case transferLeadership(to: MemberID?)
    /// Whether this member needs commits promptly, for a forwarded write or a watcher.
    case commitInterest(Bool)
    /// Sets how early this member campaigns, relative to the other voters.
    case campaignOrder(Raft.CampaignOrder)
    /// The cluster was superseded. The member stops participating in consensus.
    case withdraw
}
