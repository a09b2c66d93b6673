import Bounds
import DurableLog
import KVCore
import RaftCore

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
        if node.core.isLeader { Envelope.stamp(&entry, time: node.entryClock.next(now: node.now)) }
        switch offer(entry, work: write.work, &node) {
        case .sent: pending.update(sequence) { [term = node.core.term] in $0.sentTerm = term }
        case .busy: pending.update(sequence) { $0.wasRefused = true }
        case .noSpace:
            if let write = pending.remove(sequence) { failFull(write.request, &node) }
        case .mustWait: break
        }
    }

    /// Forwards all writes of this batch, in as few frames as their size allows.
    func sendForwards(_ node: inout NodeState) {
        guard !node.forwards.isEmpty else { return }
        let entries = node.forwards
        node.forwards.removeAll(keepingCapacity: true)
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
        var refused: [UInt64] = []
        let time = node.core.isLeader ? node.entryClock.next(now: node.now) : 0
        for place in envelopes.indices {
            Envelope.stamp(&envelopes[place], time: time)
            let entry = envelopes[place]
            guard let envelope = try? Envelope(decoding: entry), envelope.origin.member == peer,
                envelope.kind.isForwarded
            else {
                node.effects.append(
                    .peerFault(peer, PeerFault(reason: "a forwarded entry is invalid")))
                return
            }
            // Drop known attributes, because a member that cannot apply its own announcement
            // repeats it indefinitely.
            if envelope.kind == .memberAttributes,
                let attributes = MemberAttributes.decode(envelope.body), node.knows(attributes)
            {
                continue
            }
            let isClients = !envelope.isMembersOwn
            let keys: Int = node.store.keyCount(ofEntry: envelope.kind, envelope.body)
            let work: Int =
                isClients ? Work.ofWrite(keys: keys, bytes: envelope.body.count) : 0
            if node.core.isLeader, node.core.term == term, !isClients || !node.log.isShortOfRoom,
                case .accepted = proposeWrite(entry, work: work, from: peer, &node)
            {
                continue
            }
            refused.append(envelope.origin.sequence)
        }
        guard !refused.isEmpty else { return }
        var refusal = PeerMessage.ForwardRefusal(sequences: refused, reason: nil)
        if node.peerProfiles[peer]?.abilities.contains(.followsRules) ?? false {
            let leads = node.core.isLeader && node.core.term == term && !node.core.isTransferring
            refusal.reason = .init(term: term, hasNoRoom: leads && node.log.isShortOfRoom)
        }
        node.effects.append(.sendPeer(to: peer, frame: PeerCodec.encode(.forwardRefused(refusal))))
    }

    /// Handles the leader's confirmation that it did not propose these writes. They are retried
    /// with the leader at that time.
    mutating func forwardsRefused(_ refusal: PeerMessage.ForwardRefusal, _ node: inout NodeState) {
        for sequence in refusal.sequences {
            // A rejection without a term may refer to the attempt of an earlier term.
            guard let write = pending[sequence], let sentTerm = write.sentTerm, write.entry != nil,
                refusal.reason.map({ $0.term == sentTerm }) ?? !write.wasTakenBack
            else { continue }
            if refusal.reason?.hasNoRoom ?? false {
                pending.remove(sequence).map {
                    node.fail(
                        $0.request, .noSpace,
                        detail: "the leader's disk is full, and no other member has taken over")
                }
            } else if node.log.isShortOfRoom {
                // A retry would not help: a member with disk space would be the leader, and this
                // leader rejects the write.
                if let write = pending.remove(sequence) { failFull(write.request, &node) }
            } else {
                pending.update(sequence) { $0.noteRefused() }
            }
        }
        offerAgainSoon(node)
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
                pending.update(sequence) { ($0.sentTerm, $0.wasTakenBack) = (nil, true) }
                offerAgainAt = node.now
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

    mutating func offerAgainSoon(_ node: borrowing NodeState) {
        offerAgainAt = min(offerAgainAt, node.now + Self.offerIntervalMicroseconds)
    }

    /// The delay before a rejected write is retried.
    static let offerIntervalMicroseconds: Microseconds = 50_000

    /// Retries the rejected writes once their delay has passed.
    mutating func offerAgain(_ node: inout NodeState) {
        guard node.now >= offerAgainAt else { return }
        offerAgainAt = .max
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
        case .alarm, .auth, .memberReport, .provisional, .will, .purge: true
        case .noop, .leaseExpiry, .configuration, .clusterVersion, .forget: false
        }
    }
}
