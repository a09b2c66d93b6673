import MartletBounds

/// Linearizable reads (thesis 6.4). The leader confirms its leadership once for many reads.
extension Raft {
    /// Requests the read index for a batch of reads.
    ///
    /// The result is a `readReady` or `readFailed` effect with the context. If a message is lost or
    /// the leader changes, there may be no result, and the caller must retry.
    ///
    /// - Parameter calls: The number of reads in the batch.
    public mutating func read(context: UInt64, calls: Int, now: Microseconds) {
        if role == .leader {
            addRead(
                .init(
                    context: context, origin: id, calls: calls, index: commitIndex,
                    receivedAt: now))
        } else if let leader {
            send(.readIndexRequest(context: context), to: leader)
        } else {
            pending.effects.append(.readFailed(context: context))
        }
    }

    mutating func receiveReadIndexRequest(
        _ context: UInt64, from peer: MemberID, now: Microseconds
    ) {
        if role == .leader {
            // Only the peer knows the size of its batch. The count does not affect correctness.
            addRead(
                .init(
                    context: context, origin: peer, calls: 1, index: commitIndex, receivedAt: now))
        } else {
            send(.readIndexResponse(context: context, index: nil), to: peer)
        }
    }

    private mutating func addRead(_ read: ReadRounds.Read) {
        guard rounds.count + earlyReads.count < settings.maxPendingReads else {
            Bound.pendingReads.reached()
            failRead(read)
            return
        }
        // A leader does not know the commit index until it has committed an entry of its own term.
        if commitIndex < termFirstIndex {
            earlyReads.append(read)
        } else if read.origin != id, configuration.hasQuorum({ $0 == id || $0 == read.origin }) {
            // The request itself confirms leadership. Its sender was still in this term after the
            // read arrived, and so is this leader. Together they are a quorum, so no other leader
            // can have been elected, or committed anything, before the read.
            answer(read)
        } else {
            rounds.add(read)
        }
    }

    mutating func releaseEarlyReads() {
        for var read in earlyReads {
            read.index = commitIndex
            rounds.add(read)
        }
        earlyReads.removeAll()
    }

    mutating func confirmReads() {
        guard rounds.count > 0 else { return }
        let echoed = configuration.quorumIndex { voter in
            voter == id ? rounds.current : progress[voter]!.acknowledgedRound
        }
        for read in rounds.confirm(through: echoed) {
            answer(read)
        }
    }

    private mutating func answer(_ read: ReadRounds.Read) {
        if read.origin == id {
            pending.effects.append(.readReady(context: read.context, index: read.index))
            return
        }
        if let state = progress[read.origin], state.sentCommit < read.index {
            sendHeartbeat(to: read.origin)
        }
        send(.readIndexResponse(context: read.context, index: read.index), to: read.origin)
    }

    mutating func failRead(_ read: ReadRounds.Read) {
        if read.origin == id {
            pending.effects.append(.readFailed(context: read.context))
        } else {
            send(.readIndexResponse(context: read.context, index: nil), to: read.origin)
        }
    }

    // MARK: - Choosing the voters for a round

    func isAskedForRounds(_ peer: MemberID) -> Bool {
        roundVoters.chosen?.contains(peer) ?? configuration.isVoter(peer)
    }

    /// Chooses the voters for the next read rounds. Runs before each heartbeat is sent.
    mutating func chooseRoundVoters() {
        let isBusy =
            rounds.callsSinceHeartbeat * 1_000_000
            >= settings.manyReadsPerSecond * Int(settings.heartbeatIntervalMicroseconds)
        if isBusy { Bound.manyReads.reached() }
        rounds.beginHeartbeat()
        roundVoters.choose(
            configuration.quorumSize - (configuration.isVoter(id) ? 1 : 0), of: configuration,
            isBusy: isBusy, heartbeatRound: rounds.current)
    }

    /// The time at which reads stop waiting for only the chosen voters.
    var roundsDeadline: Microseconds {
        guard roundVoters.chosen != nil, let since = rounds.oldestSince else { return .max }
        return since + settings.readQuorumTimeoutMicroseconds
    }

    /// Extends pending and future rounds to all voters, because a chosen voter may be unresponsive
    /// or removed.
    mutating func askEveryVoter() {
        guard let asked = roundVoters.chosen else { return }
        roundVoters.chooseEveryone()
        guard rounds.oldestSince != nil else { return }
        for voter in configuration.voters where voter != id && !asked.contains(voter) {
            sendHeartbeat(to: voter)
        }
    }
}
