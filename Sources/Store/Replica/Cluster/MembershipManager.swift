import EtcdWire
import KVCore
import MartletRaftCore

/// Membership changes, one voter at a time (thesis chapter 4).
///
/// Invariant: a change of the voters that the leader computes is proposed only after the new quorum
/// has proven to be in contact and caught up. At most one change waits for that.
struct MembershipManager: ~Copyable {
    private var catchUpRound = CatchUpRound()
    private var quorumChange: QuorumChange?

    /// The membership change that waits for its quorum check, or until it can be proposed.
    var heldChange: MembershipChange? { quorumChange?.change }

    /// Proposes a complete membership record. The request is not forwarded and does not wait for a
    /// leader, because the caller derived it from the current membership and must reread that after
    /// a failure.
    func acceptRecord(
        _ request: ClientRequest, _ node: inout NodeState, _ writes: inout WritePath
    ) throws(RequestFailure) {
        guard let record = MembershipRecord.decode(request.body[...]),
            Set(record.members.map(\.id)).isDisjoint(with: record.removedIDs)
        else {
            throw RequestFailure(
                EtcdError(code: .invalidArgument, message: "martlet: malformed membership"))
        }
        func isKept(_ old: ClusterMember) -> Bool {
            record.removedIDs.contains(old.id)
                || record.members.contains {
                    $0.id == old.id && [old.role, .voter].contains($0.role)
                }
        }
        // The caller has seen only the applied membership, so its record could undo a newer change.
        if node.core.isLeader,
            node.core.configurationIndex > node.store.appliedIndex
                || !node.store.removedMemberIDs.allSatisfy(record.removedIDs.contains)
                || !node.store.members.allSatisfy(isKept)
        {
            throw busy
        }
        let sequence = writes.pending.nextSequence
        let entry = node.makeEntry(
            .configuration, sequence: sequence, by: request.principal, extras: request.extras,
            request.body[...])
        switch node.proposeHere(entry, configuration: record.configuration) {
        case .accepted:
            writes.pending.add(
                PendingWrite(request: request.id, proposedIn: node.core.term),
                deadline: node.deadline(of: request))
        case .notLeader, .transferring:
            throw RequestFailure(.notLeader, detail: "send the membership change to the leader")
        case .full:
            throw RequestFailure(
                .tooManyRequests, detail: "the leader has too many uncommitted entries")
        case .configurationBusy:
            throw RequestFailure(
                .unhealthyCluster,
                detail: "another membership change is in progress, or the leader is new; retry soon"
            )
        case .configurationInvalid:
            throw RequestFailure(
                EtcdError(code: .failedPrecondition, message: "martlet: not one step"),
                detail: "a change may add, remove or promote only one voter; list the members again"
            )
        }
    }

    // MARK: - Changes that the leader computes

    /// Accepts a membership request on any member. The leader proposes the change, and this member
    /// responds once it has applied it.
    mutating func acceptChange(
        _ request: ClientRequest, _ kind: MembershipChange.Kind, _ node: inout NodeState,
        _ writes: inout WritePath
    ) throws(RequestFailure) {
        let change = try parse { () throws(WireError) in
            try MembershipChange(kind, decoding: request.body[...])
        }
        let sequence = writes.pending.nextSequence
        let author = ChangeAuthor(
            origin: Origin(member: node.id, boot: node.boot, sequence: sequence),
            user: request.principal?.name ?? [], extras: request.extras)
        if node.core.isLeader {
            try propose(change, by: author, &node)
        } else {
            guard !node.isBehind else { throw node.lagRefusal }
            guard let leader = node.core.leader, node.canForward else {
                throw RequestFailure(
                    .noLeader,
                    detail: "a membership change needs a leader; check that a majority is running")
            }
            let call = PeerMessage.MemberRequest(
                boot: node.boot, sequence: sequence, kind: kind,
                body: author.appended(to: request.body))
            node.effects.append(
                .sendPeer(to: leader, frame: PeerCodec.encode(.memberRequest(call))))
        }
        var write = PendingWrite(request: request.id, proposedIn: node.core.term)
        if case .add(let urls, _) = change { write.addedURLs = urls }
        writes.pending.add(write, deadline: node.deadline(of: request))
    }

    /// Handles a membership request that a peer has forwarded for its client.
    mutating func acceptForwarded(
        _ call: PeerMessage.MemberRequest, for peer: MemberID, _ node: inout NodeState,
        _ writes: inout WritePath
    ) {
        let origin = Origin(member: peer, boot: call.boot, sequence: call.sequence)
        do throws(RequestFailure) {
            guard node.core.isLeader else { throw RequestFailure(.notLeader, detail: "") }
            let change = try parse { () throws(WireError) in
                try MembershipChange(call.kind, decoding: call.body[...])
            }
            let author = try parse { () throws(WireError) in
                try ChangeAuthor(origin: origin, forwarded: call.body[...])
            }
            try propose(change, by: author, &node)
        } catch {
            rejectChange(for: origin, error, &node, &writes)
        }
    }

    private func rejectChange(
        for origin: Origin, _ failure: RequestFailure, _ node: inout NodeState,
        _ writes: inout WritePath
    ) {
        guard origin.member == node.id else {
            let rejection = PeerMessage.memberRejected(
                sequence: origin.sequence, code: UInt8(failure.error.code.rawValue),
                message: failure.error.message)
            return node.effects.append(
                .sendPeer(to: origin.member, frame: PeerCodec.encode(rejection)))
        }
        if origin.sequence != 0, let write = writes.pending.remove(origin.sequence) {
            node.effects.append(.fail(write.request, failure))
        }
    }

    func forwardRejected(
        _ sequence: UInt64, _ error: EtcdError, _ node: inout NodeState, _ writes: inout WritePath
    ) {
        guard let write = writes.pending.remove(sequence) else { return }
        node.fail(write.request, error, detail: "the leader rejected the membership change")
    }

    private mutating func propose(
        _ change: MembershipChange, by author: ChangeAuthor, _ node: inout NodeState
    ) throws(RequestFailure) {
        guard quorumChange == nil else { throw busy }
        let record = try record(after: change, for: author.origin, in: membershipView(node), &node)
        guard record.configuration.voters != node.core.configuration.voters else {
            return try append(record, by: author, &node)
        }
        quorumChange = QuorumChange(change, by: author, core: &node.core, now: node.now)
    }

    /// Proposes or rejects the held change. Returns false if there is none or it keeps waiting.
    mutating func reviewHeldChange(_ node: inout NodeState, _ writes: inout WritePath) -> Bool {
        guard let waiting = quorumChange else { return false }
        let isLeading = node.core.isLeader && node.core.term == waiting.term
        do throws(RequestFailure) {
            guard isLeading else { throw RequestFailure(.leaderChanged) }
            let record = try record(
                after: waiting.change, for: waiting.author.origin,
                in: membershipView(for: waiting, node),
                &node)
            try append(record, by: waiting.author, &node)
        } catch {
            if isLeading, node.now < waiting.deadline { return false }
            rejectChange(for: waiting.author.origin, error, &node, &writes)
        }
        quorumChange = nil
        return true
    }

    private func record(
        after change: MembershipChange, for origin: Origin, in view: MembershipView,
        _ node: inout NodeState
    ) throws(RequestFailure) -> MembershipRecord {
        // A record derived from the applied membership would undo an unapplied change.
        guard node.core.configurationIndex <= node.store.appliedIndex else { throw busy }
        do throws(EtcdError) {
            if origin.sequence == 0, case .promote(let member) = change {
                return try view.record(promoting: member)
            }
            return try view.record(after: change, newID: newMemberID(for: change, &node))
        } catch {
            let isAboutQuorum = error == .unhealthyCluster || error == .learnerNotReady
            let remedy = """
                a majority of the new voters, including any promoted member, must be in contact \
                with the leader and caught up; run `kvctl doctor` to see which members are not
                """
            throw RequestFailure(error, detail: isAboutQuorum ? remedy : "")
        }
    }

    /// Returns an unused ID if the change adds a member, and 0 otherwise.
    private func newMemberID(for change: MembershipChange, _ node: inout NodeState) -> MemberID {
        guard case .add(let urls, _) = change else { return 0 }
        var newID = node.settings.memberID?(urls) ?? 0
        while newID == 0 || node.store.removedMemberIDs.contains(newID)
            || node.store.members.contains(where: { $0.id == newID })
        {
            newID = node.random.next()
        }
        return newID
    }

    private func append(
        _ record: MembershipRecord, by author: ChangeAuthor, _ node: inout NodeState
    ) throws(RequestFailure) {
        // Apply does not authorize this kind of entry, so it needs no auth revision.
        let entry = node.makeEntry(
            .configuration, for: author.origin, by: Principal(name: author.user, authRevision: 0),
            extras: author.extras, record.encode()[...])
        switch node.proposeHere(entry, configuration: record.configuration) {
        case .accepted: return
        case .full:
            throw RequestFailure(
                .tooManyRequests, detail: "the leader has too many uncommitted entries")
        case .notLeader, .transferring: throw RequestFailure(.leaderChanged, detail: "")
        case .configurationBusy, .configurationInvalid: throw busy
        }
    }

    private var busy: RequestFailure {
        RequestFailure(
            .unhealthyCluster,
            detail: "another membership change is in progress, or the leader is new; retry soon")
    }

    /// - Parameter waiting: The held change whose round and index the members must have
    ///   acknowledged. If nil, every connected member with recent contact passes, so that only
    ///   changes that cannot succeed are rejected.
    private func membershipView(
        for waiting: QuorumChange? = nil, _ node: borrowing NodeState
    ) -> MembershipView {
        let round = waiting?.round ?? 0
        let index = waiting?.index ?? 0
        let active = node.core.peerStates.filter {
            node.hears($0.member, lastContact: $0.lastContact) && $0.acknowledgedRound >= round
        }
        return MembershipView(
            members: node.store.members, removedIDs: node.store.removedMemberIDs,
            isActive: { [own = node.id] member in
                member == own || active.contains { $0.member == member }
            },
            isInSync: { [own = node.id] member in
                member == own || active.contains { $0.member == member && $0.match >= index }
            })
    }

    /// Promotes a staging member that keeps up with the log.
    mutating func promoteStaged(_ node: inout NodeState) {
        guard node.core.isLeader, node.store.members.contains(where: { $0.role == .staging }) else {
            return
        }
        let target = catchUpRound.target(of: node.core, now: node.now)
        for state in node.core.peerStates
        where state.match >= target
            && node.store.members.contains(where: { $0.id == state.member && $0.role == .staging })
        {
            // A rejected promotion is retried at the next heartbeat.
            let origin = Origin(member: node.id, boot: node.boot, sequence: 0)
            try? propose(.promote(id: state.member), by: ChangeAuthor(origin: origin), &node)
        }
    }
}

extension NodeState {
    /// Whether the leader is in contact with a peer.
    func hears(_ peer: MemberID, lastContact: Microseconds) -> Bool {
        connectedPeers.contains(peer)
            && lastContact + settings.raft.electionTimeoutMicroseconds >= now
    }

    /// Responds to a client whose membership change has been applied.
    mutating func respondToMembershipChange(_ write: PendingWrite) {
        var message = header()
        if let urls = write.addedURLs {
            appendMembers(store.members.filter { $0.peerURLs == urls }, field: 2, to: &message)
            appendMembers(store.members, field: 3, to: &message)
        } else {
            appendMembers(store.members, field: 2, to: &message)
        }
        respond(write.request, message)
    }
}
