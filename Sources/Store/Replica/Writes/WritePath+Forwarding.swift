import KVCore
import MartletBounds
import MartletDurableLog
import MartletRaftCore

/// Forwards writes to the leader, and retries those that provably cannot commit.
extension WritePath {
    mutating func sendUnsentWrites(_ node: inout NodeState) {
        for sequence in pending.sequences { send(sequence, &node) }
    }

    /// Sends a waiting write to the leader, if there is one.
    private mutating func send(_ sequence: UInt64, _ node: inout NodeState) {
        guard let write = pending[sequence], write.sentTerm == nil, var entry = write.entry else {
            return
        }
        guard node.now < write.wantedUntil else {
            _ = pending.remove(sequence)
            return failUnsent(write, &node)
        }
        if node.core.isLeader { Envelope.stamp(&entry, time: node.entryClock.next(now: node.now)) }
        switch offer(entry, work: write.work, &node) {
        case .sent: pending.update(sequence) { [term = node.core.term] in $0.sentTerm = term }
        case .busy: pending.update(sequence) { $0.wasRejected = true }
        case .noSpace:
            if let write = pending.remove(sequence) { failFull(write.request, &node) }
        case .behind:
            _ = pending.remove(sequence)
            node.effects.append(.fail(write.request, node.lagRefusal))
        case .mustWait: break
        }
    }

    /// Forwards all writes of this batch, in as few frames as their size allows.
    func sendForwards(_ node: inout NodeState) {
        guard !node.forwards.isEmpty else { return }
        let entries = node.forwards.takeAll()
        guard let leader = node.core.leader, leader != node.id else { return }
        var frame: [[UInt8]] = []
        var frameBytes = 0
        for entry in entries {
            frame.append(entry)
            frameBytes += entry.count
            if frameBytes >= node.settings.forwardFrameBytes {
                Bound.forwardFrame.reached()
                sendForward(frame, to: leader, &node)
                frame.removeAll()
                frameBytes = 0
            }
        }
        if !frame.isEmpty { sendForward(frame, to: leader, &node) }
    }

    private func sendForward(_ entries: [[UInt8]], to leader: MemberID, _ node: inout NodeState) {
        node.effects.append(
            .sendPeer(
                to: leader,
                frame: PeerCodec.encode(.forward(term: node.core.term, envelopes: entries))))
    }

    /// Proposes a follower's writes, but only in the term that they were forwarded for.
    /// `retryWrites` relies on this.
    mutating func proposeForwarded(
        _ envelopes: consuming [[UInt8]], term: Term, from peer: MemberID, _ node: inout NodeState
    ) {
        var rejected: [UInt64] = []
        let time = node.core.isLeader ? node.entryClock.next(now: node.now) : 0
        for index in envelopes.indices {
            Envelope.stamp(&envelopes[index], time: time)
            let entry = envelopes[index]
            guard let envelope = try? Envelope(decoding: entry), envelope.origin.member == peer,
                envelope.kind.isForwarded
            else {
                node.effects.append(
                    .peerFault(peer, PeerFault(reason: "a forwarded entry is invalid")))
                return
            }
            // Drop attributes that are already stored, because a member that cannot apply its own
            // announcement repeats it indefinitely.
            if envelope.kind == .memberAttributes,
                let attributes = MemberAttributes.decode(envelope.body),
                node.hasAttributes(attributes)
            {
                continue
            }
            let isClients = !envelope.isInternal
            let keys: Int = node.store.keyCount(ofEntry: envelope.kind, envelope.body)
            let work: Int =
                isClients ? Work.ofWrite(keys: keys, bytes: envelope.body.count) : 0
            if node.core.isLeader, node.core.term == term, !isClients || !node.log.isDiskFull,
                case .accepted = proposeWrite(entry, work: work, from: peer, &node)
            {
                continue
            }
            rejected.append(envelope.origin.sequence)
        }
        guard !rejected.isEmpty else { return }
        let leads = node.core.isLeader && node.core.term == term && !node.core.isTransferring
        let rejection = PeerMessage.ForwardRejection(
            sequences: rejected, term: term, isDiskFull: leads && node.log.isDiskFull)
        node.effects.append(
            .sendPeer(to: peer, frame: PeerCodec.encode(.forwardRejected(rejection))))
    }

    /// Handles the leader's confirmation that it did not propose these writes. They are retried
    /// with the leader at that time.
    mutating func forwardsRejected(
        _ rejection: PeerMessage.ForwardRejection, _ node: inout NodeState
    ) {
        for sequence in rejection.sequences {
            // A late rejection can refer to the attempt of an earlier term.
            guard let write = pending[sequence], write.sentTerm == rejection.term,
                write.entry != nil
            else { continue }
            if rejection.isDiskFull {
                pending.remove(sequence).map {
                    node.fail(
                        $0.request, .noSpace,
                        detail: "the leader's disk is full, and no other member has taken over")
                }
            } else if node.log.isDiskFull {
                // A retry would not help: a member with disk space would be the leader, and this
                // leader rejects the write.
                if let write = pending.remove(sequence) { failFull(write.request, &node) }
            } else {
                pending.update(sequence) { $0.markRejected() }
            }
        }
        scheduleRetry(node)
    }

    /// Retries the writes of earlier terms, just before the first entry of `term` is applied. All
    /// committed entries of those terms have been applied, so a write that was not among them can
    /// never commit.
    mutating func retryWrites(sentBefore term: Term, _ node: inout NodeState) {
        for sequence in pending.sequences {
            guard let write = pending[sequence], let sentTerm = write.sentTerm, sentTerm < term
            else { continue }
            if write.entry == nil || write.mayBeInSnapshot {
                _ = pending.remove(sequence)
                failUnknown(write, &node)
            } else {
                pending.update(sequence) { $0.sentTerm = nil }
                retryAt = node.now
            }
        }
    }

    /// Marks all sent writes as possibly committed, because the installed snapshot may include
    /// them.
    mutating func snapshotInstalled(_ node: inout NodeState) {
        for sequence in pending.sequences {
            pending.update(sequence) { $0.mayBeInSnapshot = $0.sentTerm != nil }
        }
        pending.releaseWindowsOfSent()
        retryWrites(sentBefore: node.store.appliedTerm, &node)
    }

    mutating func scheduleRetry(_ node: borrowing NodeState) {
        retryAt = min(retryAt, node.now + Self.retryDelayMicroseconds)
    }

    /// The delay before a rejected write is retried.
    static let retryDelayMicroseconds: Microseconds = 50_000

    /// Retries the rejected writes once their delay has passed.
    mutating func retryRejected(_ node: inout NodeState) {
        guard node.now >= retryAt else { return }
        retryAt = .max
        sendUnsentWrites(&node)
    }
}

extension EntryKind {
    /// Whether a follower may forward this kind of entry. Only the leader creates the others,
    /// because they concern Raft itself or depend on the leader's clock.
    fileprivate var isForwarded: Bool {
        switch self {
        case .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke, .leaseCheckpoint,
            .memberAttributes:
            true
        case .alarm, .auth, .memberReport, .confirmedCommit, .will, .purge: true
        case .noop, .leaseExpiry, .configuration, .clusterVersion, .historyExpiry: false
        }
    }
}
