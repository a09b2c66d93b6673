import MartletBounds

/// The leader's work: proposals, replication, commits, and checking that a quorum still responds.
extension Raft {
    /// An entry to be appended to the log.
    public struct Proposal: Equatable, Sendable {
        /// The size of the entry's payload.
        public var byteCount: UInt32
        /// The digest of the entry's payload.
        public var digest: UInt64
        /// The cluster's new configuration, when the entry changes it.
        public var configuration: Configuration?

        /// Creates a proposal.
        public init(byteCount: UInt32, digest: UInt64, configuration: Configuration? = nil) {
            self.byteCount = byteCount
            self.digest = digest
            self.configuration = configuration
        }
    }

    /// The result of a proposal.
    public enum ProposeResult: Equatable, Sendable {
        /// The entry was appended at this index in the current term. It is not committed yet.
        case accepted(LogIndex)
        /// This member is not the leader.
        case notLeader
        /// A leadership transfer is in progress.
        case transferring
        /// The uncommitted entries have reached `maxUncommittedBytes`.
        case full
        /// A configuration change must wait, because another is uncommitted or the leader has not
        /// committed an entry of its term (thesis 4.1 and its 2015 erratum).
        case configurationBusy
        /// The new configuration differs from the current one by more than one voter, or has no
        /// voters.
        case configurationInvalid
    }

    /// Appends an entry to the leader's log.
    public mutating func propose(_ proposal: Proposal, now: Microseconds) -> ProposeResult {
        guard role == .leader else { return .notLeader }
        guard transfer == nil else { return .transferring }
        guard uncommittedBytes < settings.maxUncommittedBytes else {
            Bound.uncommittedBytes.reached()
            return .full
        }
        if let new = proposal.configuration {
            guard configurationIndex <= commitIndex, commitIndex >= termFirstIndex else {
                return .configurationBusy
            }
            guard new.isOneStep(from: configuration), !new.voters.isEmpty else {
                return .configurationInvalid
            }
        }
        appendOwn(
            EntryMetadata(term: term, digest: proposal.digest, byteCount: proposal.byteCount),
            configuration: proposal.configuration)
        if proposal.configuration != nil { syncProgressWithConfiguration(now: now) }
        return .accepted(log.lastIndex)
    }

    mutating func appendOwn(_ entry: EntryMetadata, configuration: Configuration? = nil) {
        log.append(entry, configuration: configuration)
        uncommittedBytes += Int(entry.byteCount)
        pending.mustReplicate = true
    }

    mutating func syncProgressWithConfiguration(now: Microseconds) {
        let members = configuration.members
        for member in progress.members where !configuration.contains(member) {
            progress[member] = nil
        }
        for member in members where member != id && progress[member] == nil {
            progress[member] = Progress(next: log.lastIndex + 1, now: now)
        }
        askEveryVoter()
    }

    // MARK: - Time

    mutating func leaderTimerFired(now: Microseconds) {
        if now >= quorumCheckDeadline {
            quorumCheckDeadline = quorumContact(now: now) + settings.electionTimeoutMicroseconds + 1
            guard now < quorumCheckDeadline else {
                // A leader that has lost contact with the majority steps down (thesis 6.2).
                becomeFollower(term: term, leader: nil, now: now)
                return
            }
        }
        if let handOver = transfer, now >= handOver.deadline { transfer = nil }
        if now >= roundsDeadline { askEveryVoter() }
        if now >= heartbeatDeadline {
            heartbeatDeadline = now + settings.heartbeatIntervalMicroseconds
            chooseRoundVoters()
            for peer in configuration.members where peer != id { sendHeartbeat(to: peer) }
        }
    }

    /// Makes the next heartbeat due now. A peer that echoes the returned round, or a later one, has
    /// responded after this call.
    package mutating func probePeers(now: Microseconds) -> UInt64 {
        heartbeatDeadline = now
        return rounds.current + 1
    }

    /// Returns the latest time at or after which a quorum of voters has responded.
    private func quorumContact(now: Microseconds) -> Microseconds {
        configuration.quorumIndex { voter in voter == id ? now : progress[voter]!.lastContact }
    }

    mutating func sendHeartbeat(to peer: MemberID) {
        let commit = min(progress[peer]!.match, commitIndex)
        progress[peer]!.sentCommit = max(progress[peer]!.sentCommit, commit)
        send(.heartbeat(.init(commitIndex: commit, round: rounds.current)), to: peer)
    }

    /// Clears the leader's state. Reads that wait for a round fail, and are retried at the next
    /// leader.
    mutating func abandonLeadership() {
        for read in rounds.removeAll() + earlyReads { failRead(read) }
        earlyReads.removeAll()
        roundVoters = RoundVoters()
        progress = ProgressTable()
        transfer = nil
        uncommittedBytes = 0
        pending.mustReplicate = false
    }

    // MARK: - Replication

    /// Runs once per batch: starts a read round, then sends each peer the entries that it lacks.
    mutating func flushLeader() {
        let newRound = rounds.begin()
        guard newRound != nil || pending.mustReplicate || pending.committed else { return }
        let members = configuration.members
        if newRound != nil || pending.mustReplicate {
            for peer in members where peer != id {
                let sent = replicate(to: peer)
                if newRound != nil, !sent, isAskedForRounds(peer) { sendHeartbeat(to: peer) }
            }
        }
        if newRound != nil { confirmReads() }
        if pending.committed {
            for peer in members where peer != id { pushCommit(to: peer) }
        }
    }

    /// Sends a new commit index to a peer that needs commits promptly.
    mutating func pushCommit(to peer: MemberID) {
        guard let state = progress[peer], state.wantsCommits else { return }
        if min(state.match, commitIndex) > state.sentCommit { sendHeartbeat(to: peer) }
    }

    /// Sends as many appends as the peer's window allows. Returns whether any was sent.
    @discardableResult
    mutating func replicate(to peer: MemberID) -> Bool {
        var sent = false
        while true {
            // Do not copy the `Progress`: its array of in-flight appends would be copied on the
            // next change.
            let next = progress[peer]!.next
            switch progress[peer]!.mode {
            case .probe(let awaitingResponse):
                if awaitingResponse || !progress[peer]!.isConnected { return sent }
            case .replicate:
                if next > log.lastIndex || progress[peer]!.inflight.isFull(settings) {
                    return sent
                }
            case .reading, .snapshot:
                return sent
            }
            if next - 1 < log.base.index {
                beginSnapshot(to: peer)
                return sent
            }
            let range = nextRange(from: next)
            if let range, range.lowerBound < firstCachedIndex {
                progress[peer]!.mode = .reading(range)
                pending.effects.append(.readLog(for: peer, range: range))
                return sent
            }
            sendAppend(range, to: peer)
            sent = true
        }
    }

    private mutating func beginSnapshot(to peer: MemberID) {
        progress[peer]!.becomeSnapshot(snapshot.position.index)
        pending.effects.append(.sendSnapshot(to: peer))
    }

    /// Returns the entries from `first` on that fit into one message, or nil if there are none.
    private func nextRange(from first: LogIndex) -> ClosedRange<LogIndex>? {
        guard first <= log.lastIndex else { return nil }
        var bytes = 0
        var last = first - 1
        while last < log.lastIndex, last + 1 - first < LogIndex(settings.maxMessageEntries) {
            bytes += log.byteCount(at: last + 1)
            if bytes > settings.maxMessageBytes, last >= first {
                Bound.messageBytes.reached()
                return first...last
            }
            last += 1
            // A message never mixes cached entries with entries that must be read from disk.
            if first < firstCachedIndex, last + 1 >= firstCachedIndex { return first...last }
        }
        if last < log.lastIndex { Bound.messageEntries.reached() }
        return first...last
    }

    private mutating func sendAppend(_ range: ClosedRange<LogIndex>?, to peer: MemberID) {
        let next = progress[peer]!.next
        let append = Message.Append(
            previous: log.position(at: next - 1)!,
            entries: range.map { log.entries($0) } ?? [],
            configurations: range.map { log.configurations(in: $0) } ?? [],
            commitIndex: commitIndex, round: rounds.current)
        send(.append(append), to: peer)
        progress[peer]!.sentCommit = max(
            progress[peer]!.sentCommit, min(commitIndex, append.lastIndex))
        switch progress[peer]!.mode {
        case .probe:
            progress[peer]!.mode = .probe(awaitingResponse: true)
            progress[peer]!.probeRound = rounds.current
        case .replicate:
            guard let range else { return }
            let bytes = range.reduce(0) { $0 + log.byteCount(at: $1) }
            progress[peer]!.inflight.add(lastIndex: range.upperBound, byteCount: bytes)
            progress[peer]!.next = range.upperBound + 1
        case .reading, .snapshot:
            preconditionFailure(
                "an append must not be sent while a log read or snapshot for the peer is pending")
        }
    }

    mutating func logRead(for peer: MemberID, range: ClosedRange<LogIndex>) {
        guard role == .leader, case .reading(let wanted)? = progress[peer]?.mode else { return }
        guard wanted == range else { return }
        // Appends are in flight only if the peer was known to match before the read.
        let isKnownToMatch =
            progress[peer]!.match + 1 == range.lowerBound || !progress[peer]!.inflight.isEmpty
        progress[peer]!.mode = isKnownToMatch ? .replicate : .probe(awaitingResponse: false)
        guard range.lowerBound > log.base.index, range.upperBound <= log.lastIndex else {
            progress[peer]!.becomeProbe()
            replicate(to: peer)
            return
        }
        progress[peer]!.next = range.lowerBound
        sendAppend(range, to: peer)
        // Read the next entries while the peer writes these.
        replicate(to: peer)
    }

    mutating func peerDisconnected(_ peer: MemberID) {
        progress[peer]?.isConnected = false
        askEveryVoter()
    }

    mutating func peerConnected(_ peer: MemberID, now: Microseconds) {
        if role == .leader {
            guard progress[peer] != nil else { return }
            progress[peer]!.isConnected = true
            if case .snapshot = progress[peer]!.mode {} else { progress[peer]!.becomeProbe() }
            sendHeartbeat(to: peer)
            replicate(to: peer)
        } else if leader == nil, fastElectionsLeft == 0, canCampaign,
            configuration.isVoter(peer)
        {
            // Another voter is reachable, so campaign soon instead of waiting for the timeout.
            fastElectionsLeft = 1
            let soon = now + random.next(in: Self.fastRetryMicroseconds)
            electionDeadline = min(electionDeadline, soon)
        }
    }

    // MARK: - Responses

    mutating func receiveAppendResponse(
        _ response: Message.AppendResponse, from peer: MemberID, now: Microseconds
    ) {
        guard role == .leader, progress[peer] != nil else { return }
        noteContact(
            peer, round: response.round, wantsCommits: response.wantsCommits, now: now)
        switch response.outcome {
        case .matched(let index):
            guard index <= log.lastIndex else { return }  // Invalid: this index was never sent.
            matched(index, peer: peer, now: now)
        case .rejected(let previous, let hintIndex, let hintTerm):
            rejected(previous: previous, hintIndex: hintIndex, hintTerm: hintTerm, peer: peer)
        }
        confirmReads()
    }

    private mutating func matched(_ index: LogIndex, peer: MemberID, now: Microseconds) {
        let advanced = progress[peer]!.advanceMatch(to: index)
        switch progress[peer]!.mode {
        case .probe:
            progress[peer]!.becomeReplicate()
        case .snapshot(let pendingIndex):
            if progress[peer]!.match >= pendingIndex { progress[peer]!.becomeReplicate() }
        case .replicate, .reading:
            break
        }
        if advanced {
            advanceCommit(now: now)
            finishTransferIfCaughtUp(peer, now: now)
        }
        if role == .leader { replicate(to: peer) }
        if role == .leader { pushCommit(to: peer) }
    }

    private mutating func rejected(
        previous: LogIndex, hintIndex: LogIndex, hintTerm: Term, peer: MemberID
    ) {
        let state = progress[peer]!
        switch state.mode {
        case .reading where state.inflight.isEmpty, .snapshot:
            return
        case .replicate, .reading:
            // Ignore a stale, reordered rejection. A match index of 0 does not prove that it is
            // stale.
            if previous <= state.match, state.match > 0 { return }
        case .probe:
            if previous != state.next - 1 { return }
        }
        guard previous > 0 else { return sendBeginning(to: peer) }
        progress[peer]!.becomeProbe()
        let agreed =
            hintIndex < log.base.index
            ? hintIndex : log.lastIndex(notAfter: hintIndex, termAtMost: hintTerm)
        progress[peer]!.next = max(state.match, min(agreed, previous - 1)) + 1
        replicate(to: peer)
    }

    /// Sends the first snapshot to a peer that has joined, which accepts no entries before that.
    private mutating func sendBeginning(to peer: MemberID) {
        guard snapshot.position.index > 0 else {
            // There is no snapshot yet. The next heartbeat response triggers another probe.
            progress[peer]!.becomeProbe()
            progress[peer]!.mode = .probe(awaitingResponse: true)
            pending.effects.append(.wantSnapshot)
            return
        }
        beginSnapshot(to: peer)
    }

    mutating func receiveHeartbeatResponse(
        _ response: Message.HeartbeatResponse, from peer: MemberID, now: Microseconds
    ) {
        guard role == .leader, progress[peer] != nil else { return }
        noteContact(
            peer, round: response.round, wantsCommits: response.wantsCommits, now: now)
        confirmReads()
        guard progress[peer]!.match < log.lastIndex else { return }
        switch progress[peer]!.mode {
        case .probe(awaitingResponse: true):
            // A peer that resumes responds to hundreds of old heartbeats at once. They say nothing
            // about the probe, and each would queue another copy of its entries.
            guard response.round >= progress[peer]!.probeRound else { return }
            // The peer is alive, but the probe or its response may have been lost.
            progress[peer]!.mode = .probe(awaitingResponse: false)
            replicate(to: peer)
        case .probe, .replicate:
            if !replicate(to: peer), case .replicate = progress[peer]!.mode { reportLoss(to: peer) }
        case .reading, .snapshot:
            break
        }
    }

    /// Sends an empty append, which the peer rejects if an earlier append was lost. If the
    /// preceding entry has been compacted, sends a snapshot instead.
    private mutating func reportLoss(to peer: MemberID) {
        if progress[peer]!.next - 1 < log.base.index {
            beginSnapshot(to: peer)
        } else {
            sendAppend(nil, to: peer)
        }
    }

    private mutating func noteContact(
        _ peer: MemberID, round: UInt64, wantsCommits: Bool, now: Microseconds
    ) {
        progress[peer]!.lastContact = now
        progress[peer]!.wantsCommits = wantsCommits
        progress[peer]!.acknowledgedRound = max(progress[peer]!.acknowledgedRound, round)
        roundVoters.answered(peer, round: round)
    }

    // MARK: - Commit

    /// Commits up to the index that is durable on a quorum, if that entry is of the current term
    /// (thesis 3.6.2).
    mutating func advanceCommit(now: Microseconds) {
        let reached = configuration.quorumIndex { voter in
            voter == id ? disk.durableIndex : progress[voter]!.match
        }
        guard reached > commitIndex, log.term(at: reached) == term else { return }
        for index in commitIndex + 1...reached { uncommittedBytes -= log.byteCount(at: index) }
        let isFirstOfTerm = commitIndex < termFirstIndex
        commitIndex = reached
        pending.committed = true
        if isFirstOfTerm { releaseEarlyReads() }
        if configurationIndex <= commitIndex, !configuration.isVoter(id) {
            // This leader is not a voter in the committed configuration, because it was removed or
            // campaigned as a non-voter. It steps down (thesis 4.2.2).
            for peer in configuration.members where peer != id { sendHeartbeat(to: peer) }
            // Transfer leadership, or the others would wait for an election timeout (thesis 3.10).
            if let successor = bestSuccessor(now: now) {
                replicate(to: successor)
                send(.timeoutNow, to: successor)
            }
            becomeFollower(term: term, leader: nil, now: now)
            // A quorum now has this member's entries, so campaigning again would only disrupt the
            // voters.
            isTreatedAsVoter = false
        }
    }
}
