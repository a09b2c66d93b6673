/// One member's consensus state.
///
/// Call `step`, `propose` or `read` any number of times, then `flush` once. `flush` merges the
/// messages, writes and read rounds of the whole batch.
public struct Raft: Equatable, Sendable {
    /// A member's role in its current term.
    public enum Role: Equatable, Sendable {
        /// Follows a leader or waits for one.
        case follower
        /// Requests pre-votes, to test whether it could win an election (thesis 9.6).
        case preCandidate
        /// Requests votes (thesis 3.4).
        case candidate
        /// Accepts proposals and replicates them.
        case leader
    }

    /// How early a member campaigns, relative to the other voters. It never affects a vote.
    public enum CampaignOrder: Equatable, Sendable {
        case equal
        /// Campaigns before some other voter: its random timeouts are in the first half of the
        /// usual range.
        case first
        /// Campaigns after some other voter: its rank is later, its random timeouts are in the
        /// second half of the range, and it waits even with evidence of the leader's exit.
        case deferred
    }

    /// This member's ID.
    public let id: MemberID
    /// The timeouts and limits.
    public let settings: RaftSettings
    /// The current term.
    public internal(set) var term: Term
    /// The candidate that this member voted for in the current term.
    public internal(set) var vote: MemberID?
    /// The current role.
    public internal(set) var role: Role = .follower
    /// The leader of this term, when known.
    public internal(set) var leader: MemberID?
    /// The highest index known to be committed.
    public internal(set) var commitIndex: LogIndex
    /// This member's newest durable snapshot.
    public internal(set) var snapshot: SnapshotMark
    /// The first entry whose payload the shell has in memory. Older ones are requested with
    /// `readLog`.
    public var firstCachedIndex: LogIndex = 1

    var log: EntryLog
    var disk: DurabilityQueue
    var random: RandomStream

    // Leader state.
    var progress = ProgressTable()
    var rounds = ReadRounds()
    var roundVoters = RoundVoters()
    /// The reads that arrived before an entry of this term was committed.
    var earlyReads: [ReadRounds.Read] = []
    /// The total size of this leader's uncommitted entries.
    public internal(set) var uncommittedBytes = 0
    var termFirstIndex: LogIndex = 0
    var transfer: Transfer?
    var heartbeatDeadline: Microseconds = 0
    var quorumCheckDeadline: Microseconds = 0

    // Candidate state.
    var votes: [MemberID: Bool] = [:]
    var ownVoteToken: UInt64?

    // Follower state.
    var electionDeadline: Microseconds = 0
    /// When the last message from a leader arrived.
    package internal(set) var lastLeaderContact: Microseconds = 0
    var fastElectionsLeft = 0
    /// The remaining quick retries of the first pre-vote after the leader has timed out.
    var quickPreVotesLeft: Int = 0
    /// Whether a candidate with an older log has treated this non-voter as a voter since its last
    /// contact with a leader.
    var isTreatedAsVoter = false
    var wantsCommits = false
    var campaignOrder: CampaignOrder = .equal
    var isWithdrawn: Bool = false

    // Collected until the next flush.
    var pending = PendingOutput()

    /// A leadership transfer in progress.
    struct Transfer: Equatable, Sendable {
        var target: MemberID
        var deadline: Microseconds
    }

    /// The output of the current batch of events.
    struct PendingOutput: Equatable, Sendable {
        var effects: [Effect] = []
        var sends: [Message] = []
        var durableSends: [Message] = []
        var hardStateChanged = false
        var truncation: LogIndex?
        var reset: SnapshotMark?
        var committed = false
        var mustReplicate = false

        var isEmpty: Bool {
            effects.isEmpty && sends.isEmpty && durableSends.isEmpty && !hardStateChanged
                && truncation == nil && !hasReset && !committed && !mustReplicate
        }

        /// Uses a pattern match, because comparing `reset` with nil would copy the mark.
        private var hasReset: Bool { if case .some = reset { true } else { false } }
    }

    /// Creates a member from its recovered state.
    ///
    /// - Parameters:
    ///   - snapshot: The newest durable snapshot, which the shell has restored.
    ///   - base: The position at which the log on disk starts, at or before the snapshot.
    ///   - baseConfiguration: The configuration in effect at the base.
    ///   - entries: The entries after the base.
    ///   - durableIndex: The last entry known to be durable. Recovery is rewriting the later
    ///     entries, the term and the vote, and `persisted(recoveryToken)` reports when they are
    ///     durable.
    ///   - commitIndex: An index known to be committed, at most the last index.
    ///   - seed: The seed of the member's random numbers.
    ///   - now: The current time.
    public init(
        id: MemberID, settings: RaftSettings, hardState: HardState, snapshot: SnapshotMark,
        base: LogPosition, baseConfiguration: Configuration,
        entries: [(entry: EntryMetadata, configuration: Configuration?)],
        durableIndex: LogIndex, commitIndex: LogIndex, seed: UInt64, now: Microseconds
    ) {
        precondition(id != 0, "a member ID must not be zero")
        precondition(base.index <= snapshot.position.index, "the log starts after its snapshot")
        self.id = id
        self.settings = settings
        self.term = hardState.term
        self.vote = hardState.vote
        self.snapshot = snapshot
        self.log = EntryLog(base: base, configuration: baseConfiguration)
        for (entry, configuration) in entries {
            self.log.append(entry, configuration: configuration)
        }
        precondition(log.lastIndex >= snapshot.position.index, "the log ends before its snapshot")
        self.commitIndex = max(snapshot.position.index, commitIndex)
        precondition(self.commitIndex <= log.lastIndex, "committed entries are missing")
        precondition(log.lastTerm <= term, "an entry is newer than the recorded term")
        self.disk = DurabilityQueue(durableIndex: durableIndex, lastIndex: log.lastIndex)
        self.random = RandomStream(seed: seed)
        self.lastLeaderContact = 0
        scheduleFastElection(now: now)
    }

    /// The token of the write that recovery makes.
    public static var recoveryToken: UInt64 { DurabilityQueue.recoveryToken }
    /// Whether the recovery write is durable. Until then, a power failure may lose recovered data.
    public var isRecoveryDurable: Bool { disk.completedToken >= DurabilityQueue.recoveryToken }
    /// The current configuration: the newest in the log, committed or not (thesis 4.1).
    public var configuration: Configuration { log.configuration }
    /// The index of the current configuration's entry.
    public var configurationIndex: LogIndex { log.configurationIndex }
    /// The index of the last entry, durable or not.
    public var lastIndex: LogIndex { log.lastIndex }
    /// The index of the first entry that is not compacted.
    public var firstIndex: LogIndex { log.firstIndex }
    /// The last index that is durable on this member's disk.
    public var durableIndex: LogIndex { disk.durableIndex }
    /// Whether this member is the leader.
    public var isLeader: Bool { role == .leader }
    /// Whether a leadership transfer is in progress, during which proposals are rejected.
    public var isTransferring: Bool { transfer != nil }
    /// When the leadership transfer in progress is abandoned.
    public var transferDeadline: Microseconds? { transfer?.deadline }
    /// Returns the term of an entry, or nil if the index is outside the log.
    public func term(at index: LogIndex) -> Term? { log.term(at: index) }
    /// Returns the position of an entry, or nil if the index is outside the log.
    public func position(at index: LogIndex) -> LogPosition? { log.position(at: index) }
    /// Returns the payload size of an entry in the log.
    package func byteCount(at index: LogIndex) -> Int { log.byteCount(at: index) }
    /// Returns the metadata and configuration of an entry after the log's base.
    package func metadata(
        at index: LogIndex
    ) -> (entry: EntryMetadata, configuration: Configuration?) {
        let configuration = log.configurations(in: index...index).first?.configuration
        return (log.entry(at: index), configuration)
    }
    /// Returns the number of configurations in the log after an index.
    package func configurationCount(after index: LogIndex) -> Int {
        log.configurations.count { $0.index > index }
    }
    /// Returns the configuration in effect at an index in the log.
    public func configuration(at index: LogIndex) -> Configuration { log.configuration(at: index) }

    /// The progress of each peer, sorted by ID. Empty unless this member is the leader.
    package var peerStates: [PeerState] {
        progress.members.map { member in
            let state = progress[member]!
            return PeerState(
                member: member, match: state.match, lastContact: state.lastContact,
                acknowledgedRound: state.acknowledgedRound)
        }
    }

    /// A leader's view of one peer.
    package struct PeerState {
        /// The peer's ID.
        package let member: MemberID
        /// The peer's durable log matches the leader's up to this index.
        package let match: LogIndex
        /// When the peer last responded.
        package let lastContact: Microseconds
        /// The newest read round that the peer has acknowledged.
        package let acknowledgedRound: UInt64
    }

    /// Each peer's match index, sorted by ID.
    package var peerMatches: [(member: MemberID, match: LogIndex)] {
        progress.members.map { ($0, progress[$0]!.match) }
    }

    /// When `step(.timer)` is due next.
    public var nextDeadline: Microseconds {
        switch role {
        case .leader:
            min(
                min(heartbeatDeadline, quorumCheckDeadline),
                min(transfer?.deadline ?? .max, roundsDeadline))
        case .follower, .preCandidate, .candidate:
            canCampaign ? electionDeadline : .max
        }
    }

    /// Handles one event. Its effects are returned by the next `flush`.
    public mutating func step(_ event: Event, now: Microseconds) {
        switch event {
        case .timer: timerFired(now: now)
        case .receive(let message): receive(message, now: now)
        case .persisted(let token): persisted(token: token, now: now)
        case .logRead(let peer, let range): logRead(for: peer, range: range)
        case .peerConnected(let peer): peerConnected(peer, now: now)
        case .peerDisconnected(let peer): peerDisconnected(peer)
        case .leaderProcessGone(let leader, let term):
            leaderProcessGone(leader, term: term, now: now)
        case .snapshotSent(let peer, let succeeded):
            snapshotSent(to: peer, succeeded: succeeded)
        case .snapshotReceived(let mark, let leader, let term):
            snapshotReceived(mark, from: leader, term: term, now: now)
        case .snapshotWritten(let mark): snapshotWritten(mark)
        case .transferLeadership(let target): transferLeadership(to: target, now: now)
        case .commitInterest(let wanted): wantsCommits = wanted
        case .campaignOrder(let order): setCampaignOrder(order, now: now)
        case .withdraw:
            isWithdrawn = true
            becomeFollower(term: term, leader: nil, now: now)
        }
    }

    /// Ends a batch, and appends the effects of all events since the last flush.
    public mutating func flush(into effects: inout [Effect]) {
        if role == .leader { flushLeader() }
        // Return early, because the last flush of most batches has no output.
        guard !pending.isEmpty || disk.handedIndex < log.lastIndex else { return }
        effects.append(contentsOf: pending.effects)
        if let persist = takePersist() { effects.append(.persist(persist)) }
        for message in pending.sends { effects.append(.send(message)) }
        if pending.committed { effects.append(.commit(through: commitIndex)) }
        pending = PendingOutput()
    }

    private mutating func takePersist() -> Persist? {
        let handed = pending.reset?.position.index ?? disk.handedIndex
        let entries = handed < log.lastIndex ? handed + 1...log.lastIndex : nil
        let hardState = pending.hardStateChanged ? HardState(term: term, vote: vote) : nil
        guard
            pending.reset != nil || pending.truncation != nil || entries != nil
                || hardState != nil || !pending.durableSends.isEmpty
        else { return nil }
        let token = disk.begin(lastIndex: log.lastIndex, carriesHardState: hardState != nil)
        if ownVoteToken == 0 { ownVoteToken = token }
        return Persist(
            token: token, reset: pending.reset, truncation: pending.truncation, entries: entries,
            hardState: hardState, thenSend: pending.durableSends)
    }

    private mutating func timerFired(now: Microseconds) {
        switch role {
        case .leader: leaderTimerFired(now: now)
        case .follower, .preCandidate, .candidate:
            if canCampaign, now >= electionDeadline { campaign(now: now) }
        }
    }

    private mutating func persisted(token: UInt64, now: Microseconds) {
        disk.complete(token: token)
        if let ownVote = ownVoteToken, ownVote != 0, token >= ownVote {
            ownVoteToken = nil
            if role == .candidate { countVote(from: id, granted: true, now: now) }
        }
        if role == .leader { advanceCommit(now: now) }
    }

    // MARK: - Sending

    func message(to peer: MemberID, _ body: Message.Body) -> Message {
        Message(from: id, to: peer, term: term, body: body)
    }

    mutating func send(_ body: Message.Body, to peer: MemberID) {
        pending.sends.append(message(to: peer, body))
    }

    /// Sends a message once all changes of this and earlier batches are durable.
    mutating func sendWhenDurable(_ body: Message.Body, to peer: MemberID) {
        if disk.isIdle, !hasUnpersistedChanges {
            send(body, to: peer)
        } else {
            pending.durableSends.append(message(to: peer, body))
        }
    }

    /// Sends a message once the current term is durable. Entry writes may still be in flight.
    mutating func sendWhenTermDurable(_ body: Message.Body, to peer: MemberID) {
        if !pending.hardStateChanged, disk.isHardStateDurable {
            send(body, to: peer)
        } else {
            pending.durableSends.append(message(to: peer, body))
        }
    }

    private var hasUnpersistedChanges: Bool {
        pending.hardStateChanged || pending.truncation != nil || pending.reset != nil
            || disk.handedIndex < log.lastIndex
    }

    // MARK: - Terms and roles

    /// Sets the term and vote. A new term drops the unsent acknowledgements and votes of the old
    /// one, because the entries that they depend on may never become durable.
    mutating func setTerm(_ newTerm: Term, vote newVote: MemberID?) {
        precondition(newTerm >= term, "the term must not decrease")
        precondition(
            newTerm > term || vote == nil || newVote == vote,
            "a member must vote only once per term")
        if newTerm > term { pending.durableSends.removeAll() }
        guard newTerm != term || newVote != vote else { return }
        term = newTerm
        vote = newVote
        pending.hardStateChanged = true
    }

    mutating func becomeFollower(term newTerm: Term, leader newLeader: MemberID?, now: Microseconds)
    {
        let changed = newTerm != term || newLeader != leader || role != .follower
        if role == .leader { abandonLeadership() }
        setTerm(newTerm, vote: newTerm == term ? vote : nil)
        role = .follower
        leader = newLeader
        ownVoteToken = nil
        votes.removeAll()
        if newLeader != nil { fastElectionsLeft = 0 }
        quickPreVotesLeft = 0
        resetElectionDeadline(now: now)
        if changed { pending.effects.append(.following(leader: newLeader, term: term)) }
    }

    mutating func resetElectionDeadline(now: Microseconds) {
        let timeout = settings.electionTimeoutMicroseconds
        let wait: Microseconds = random.next(in: timeout..<2 * timeout)
        switch campaignOrder {
        case .equal: electionDeadline = now + wait
        case .first: electionDeadline = now + (timeout + wait) / 2
        case .deferred: electionDeadline = now + timeout + wait / 2
        }
    }
}
