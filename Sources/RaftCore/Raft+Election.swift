import MartletBounds

/// Elections (thesis 3.4, 3.6, 9.6), started by a timeout, a transfer, or evidence of the leader's
/// exit.
///
/// Failover on evidence: a process that dies resets its connections immediately. If a follower's
/// link to the leader breaks and a reconnect is refused, the leader's process has exited, and
/// waiting for the election timeout gains nothing. The follower forgets its leader and requests
/// pre-votes after a delay that depends on its rank, so that the survivors do not collide. Members
/// that are still in contact with the leader reject the pre-vote, so false evidence costs only a
/// message. A leader's step-down notice is evidence too.
///
/// Failover on timeout: followers campaign one election timeout after the leader's last message,
/// staggered by rank. Timeouts are randomized only after that attempt has failed.
extension Raft {
    /// The delay between consecutive ranks in an election on evidence.
    static let evidenceRankDelayMicroseconds: Microseconds = 15_000
    /// The range of the random backoff after a split vote in an election on evidence.
    static let fastRetryMicroseconds: Range<Microseconds> = 10_000..<50_000
    /// The number of fast retries before the ordinary election timeout applies.
    static let maxFastElections = 5
    /// In an election on timeout, consecutive ranks are the election timeout divided by this number
    /// apart.
    static let ranksPerElectionTimeout: UInt64 = 50
    /// The number of ranks by which a member waits longer than those with a higher priority.
    static let deferredRanks: Int = 4

    /// Whether this member may request votes. A member that is not a voter in its own log may
    /// campaign if others treat it as one, but its own vote is not counted. A member that has
    /// joined needs its first snapshot.
    var canCampaign: Bool {
        (configuration.isVoter(id) || isTreatedAsVoter) && !log.needsBeginning && !isWithdrawn
    }

    /// Whether this member is the leader or has had contact with it within an election timeout.
    func hasRecentLeader(now: Microseconds) -> Bool {
        switch role {
        case .leader: true
        case .follower:
            leader != nil && now < lastLeaderContact + settings.electionTimeoutMicroseconds
        case .preCandidate, .candidate: false
        }
    }

    /// Resets the election deadline after a message from the leader.
    mutating func awaitLeader(now: Microseconds) {
        let timeout: Microseconds = settings.electionTimeoutMicroseconds
        var rank: Int = campaignOrder == .deferred ? Self.deferredRanks : 0
        for voter in configuration.voters where voter < id && voter != leader { rank += 1 }
        electionDeadline = now + timeout + UInt64(rank) * timeout / Self.ranksPerElectionTimeout
        quickPreVotesLeft = Self.maxFastElections
    }

    /// Avoids a split vote when the delay between ranks is shorter than the network latency. Two
    /// members grant each other a pre-vote only if their logs are equal, and then the higher ID
    /// backs off.
    private mutating func makeWay(
        for candidate: MemberID, _ request: Message.VoteRequest, now: Microseconds
    ) {
        guard quickPreVotesLeft > 0 else { return }
        if role == .preCandidate {
            guard request != voteClaim(isTransfer: false) || candidate < id else { return }
            role = .follower
            votes = [:]
        }
        electionDeadline = max(electionDeadline, now + settings.electionTimeoutMicroseconds / 4)
    }

    /// Schedules an early election, after this member has started or its leader's process has
    /// exited.
    mutating func scheduleFastElection(now: Microseconds) {
        quickPreVotesLeft = 0
        fastElectionsLeft = Self.maxFastElections
        let survivors = configuration.voters.filter { $0 != leader }
        let rank = survivors.firstIndex(of: id) ?? 0
        electionDeadline = now + UInt64(rank) * Self.evidenceRankDelayMicroseconds
        // Wait long enough for a higher-priority member to win an election between distant sites.
        if campaignOrder == .deferred {
            electionDeadline += settings.electionTimeoutMicroseconds / 2
        }
    }

    mutating func setCampaignOrder(_ order: CampaignOrder, now: Microseconds) {
        if order != .deferred { stopDeferring(now: now) }
        campaignOrder = order
    }

    /// Campaigns soon, because the preferred voter that this member was waiting for is down too or
    /// cannot win.
    private mutating func stopDeferring(now: Microseconds) {
        guard campaignOrder == .deferred, role == .follower, leader == nil, fastElectionsLeft > 0
        else { return }
        electionDeadline = min(
            electionDeadline, now + random.next(in: Self.fastRetryMicroseconds))
    }

    mutating func leaderProcessGone(_ gone: MemberID, term goneTerm: Term, now: Microseconds) {
        guard role == .follower, leader == gone, term == goneTerm else { return }
        scheduleFastElection(now: now)
        leader = nil
        pending.effects.append(.following(leader: nil, term: term))
    }

    mutating func campaign(now: Microseconds) {
        if let lost = leader {
            precondition(lost != id)
            leader = nil
        }
        role = .preCandidate
        votes = [:]
        scheduleRetry(now: now)
        pending.effects.append(.following(leader: nil, term: term))
        if countPreVote(from: id, granted: true, now: now) { return }
        for voter in configuration.voters where voter != id {
            pending.sends.append(
                Message(
                    from: id, to: voter, term: term + 1,
                    body: .preVoteRequest(voteClaim(isTransfer: false))))
        }
    }

    /// Lets a non-voter campaign after it has rejected a candidate whose log is older. The
    /// candidate treats it as a voter, so this member may be the only one that can win. It steps
    /// down with its first commit.
    ///
    /// It may have been removed by an entry that no other member has (thesis 4.2.2), or be a
    /// learner:
    ///
    /// 1. A leader appends the learner's promotion and is deposed.
    /// 2. Its successor lacks that entry, replicates new entries only to the learner, and fails
    ///    permanently.
    /// 3. The first leader now needs the learner's vote, but its log is older.
    private mutating func noteRejection(now: Microseconds) {
        guard !canCampaign, !hasRecentLeader(now: now),
            configuration.contains(id) || configurationIndex > commitIndex
        else { return }
        isTreatedAsVoter = true
        resetElectionDeadline(now: now)
    }

    private mutating func scheduleRetry(now: Microseconds) {
        if fastElectionsLeft > 0 {
            fastElectionsLeft -= 1
            if fastElectionsLeft == 0 { Bound.fastElections.reached() }
            electionDeadline = now + random.next(in: Self.fastRetryMicroseconds)
        } else if quickPreVotesLeft > 0, role == .preCandidate {
            // Retry soon: voters may have rejected only because their last contact with the leader
            // was slightly later.
            quickPreVotesLeft -= 1
            electionDeadline = now + settings.electionTimeoutMicroseconds / 20
        } else {
            quickPreVotesLeft = 0
            resetElectionDeadline(now: now)
        }
    }

    private func voteClaim(isTransfer: Bool) -> Message.VoteRequest {
        Message.VoteRequest(
            lastIndex: log.lastIndex, lastTerm: log.lastTerm, isTransfer: isTransfer)
    }

    mutating func receivePreVoteRequest(
        _ request: Message.VoteRequest, message: Message, now: Microseconds
    ) {
        let isCovered = log.isCovered(byLastIndex: request.lastIndex, lastTerm: request.lastTerm)
        if !isCovered { noteRejection(now: now) }
        if !isCovered { stopDeferring(now: now) }
        let granted = message.term > term && !hasRecentLeader(now: now) && isCovered
        if granted { makeWay(for: message.from, request, now: now) }
        // A grant carries the requested term. A rejection carries this member's term, so that the
        // sender learns it.
        pending.sends.append(
            Message(
                from: id, to: message.from, term: granted ? message.term : term,
                body: .preVoteResponse(granted: granted)))
    }

    mutating func receivePreVoteResponse(granted: Bool, message: Message, now: Microseconds) {
        if !granted, message.term > term {
            becomeFollower(term: message.term, leader: nil, now: now)
            return
        }
        guard role == .preCandidate else { return }
        guard message.term == (granted ? term + 1 : term) else { return }
        _ = countPreVote(from: message.from, granted: granted, now: now)
    }

    /// Counts a pre-vote, and starts the election and returns true if it completes a quorum.
    private mutating func countPreVote(
        from voter: MemberID, granted: Bool, now: Microseconds
    ) -> Bool {
        votes[voter] = granted
        guard configuration.hasQuorum({ votes[$0] == true }) else { return false }
        startElection(isTransfer: false, now: now)
        return true
    }

    /// Becomes a candidate. Its requests are sent and its own vote is counted only once its term,
    /// vote and log are durable.
    mutating func startElection(isTransfer: Bool, now: Microseconds) {
        setTerm(term + 1, vote: id)
        role = .candidate
        leader = nil
        votes = [:]
        ownVoteToken = 0
        scheduleRetry(now: now)
        pending.effects.append(.following(leader: nil, term: term))
        for voter in configuration.voters where voter != id {
            sendWhenDurable(.voteRequest(voteClaim(isTransfer: isTransfer)), to: voter)
        }
    }

    mutating func receiveVoteRequest(
        _ request: Message.VoteRequest, from candidate: MemberID, now: Microseconds
    ) {
        let free = vote == candidate || (vote == nil && leader == nil)
        let granted =
            free && log.isCovered(byLastIndex: request.lastIndex, lastTerm: request.lastTerm)
        if granted {
            setTerm(term, vote: candidate)
            resetElectionDeadline(now: now)
            sendWhenDurable(.voteResponse(granted: true), to: candidate)
        } else {
            sendWhenTermDurable(.voteResponse(granted: false), to: candidate)
        }
    }

    mutating func countVote(from voter: MemberID, granted: Bool, now: Microseconds) {
        if votes[voter] == nil { votes[voter] = granted }
        if configuration.hasQuorum({ votes[$0] == true }) {
            becomeLeader(now: now)
        } else if configuration.hasQuorum({ votes[$0] == false }) {
            let retry = electionDeadline
            becomeFollower(term: term, leader: nil, now: now)
            if fastElectionsLeft > 0 { electionDeadline = retry }
        }
    }

    private mutating func becomeLeader(now: Microseconds) {
        precondition(role == .candidate && vote == id, "only a candidate can become the leader")
        precondition(disk.isHardStateDurable, "a leader's own vote must be durable")
        role = .leader
        leader = id
        votes = [:]
        fastElectionsLeft = 0
        rounds = ReadRounds()
        transfer = nil
        progress = ProgressTable()
        syncProgressWithConfiguration(now: now)
        uncommittedBytes = 0
        if log.lastIndex > commitIndex {
            for index in commitIndex + 1...log.lastIndex {
                uncommittedBytes += log.byteCount(at: index)
            }
        }
        // The no-op below serves as the first heartbeat.
        heartbeatDeadline = now + settings.heartbeatIntervalMicroseconds
        quorumCheckDeadline = now + settings.electionTimeoutMicroseconds
        termFirstIndex = log.lastIndex + 1
        pending.effects.append(.becameLeader(term: term, noOpIndex: termFirstIndex))
        appendOwn(
            EntryMetadata(
                term: term, digest: settings.noOpDigest, byteCount: settings.noOpByteCount))
    }
}
