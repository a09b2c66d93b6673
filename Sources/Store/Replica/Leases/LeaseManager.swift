import EtcdWire
import KVCore
import MartletRaftCore

/// A client's lease request that this member has forwarded to the leader.
struct ForwardedLeaseRequest {
    var read: LeaseRead
    /// The leader's response, held until this member has applied its index.
    var response: PeerMessage.LeaseResponse.Outcome?
}

/// Lease renewals and TTL queries: served on the leader, forwarded by a follower.
///
/// A renewal is acknowledged only after a read round that began after it arrived, because a deposed
/// leader must not promise time that its successor does not grant. It also waits for earlier
/// entries, which may revoke the lease. The lease does not expire meanwhile.
struct LeaseManager: ~Copyable {
    var expirer = LeaseExpirer()
    /// The renewals that this member has granted as the leader.
    private(set) var renewalCount: UInt64 = 0
    /// The forwarded requests, by context. Contexts start at a random number, so that a response to
    /// an earlier process of this member matches no request.
    private var forwarded: DeadlineTable<ForwardedLeaseRequest>
    /// The contexts of requests with a response, keyed by the index that must be applied first.
    private var awaitingApply = MinHeap<UInt64>()
    /// The renewals that have just found a checkpoint, until `clearCheckpoints`.
    private var checkpointed: [LeaseRead] = []

    init(firstContext: UInt64) { forwarded = DeadlineTable(firstNumber: firstContext) }

    /// The number of requests that wait for the leader's response.
    var pendingCount: Int { forwarded.count }

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        min(forwarded.nextDeadline ?? .max, expirer.nextDeadline(node))
    }

    // MARK: - Requests

    mutating func accept(
        _ request: ClientRequest, purpose: PeerMessage.LeaseRequest.Purpose,
        _ node: inout NodeState,
        _ reads: inout ReadPath
    ) throws(RequestFailure) {
        let body = request.body[...]
        let lease: Int64
        var wantsKeys = false
        switch purpose {
        case .renew:
            guard !node.refusesRenewals else { throw node.lagRefusal }
            lease = try parse { () throws(WireError) in
                try LeaseKeepAliveRequest(decoding: body)
            }.id
        case .query:
            let query = try parse { () throws(WireError) in
                try LeaseTimeToLiveRequest(decoding: body)
            }
            lease = query.id
            wantsKeys = query.keys
        }
        let read = LeaseRead(
            purpose: purpose, lease: lease,
            caller: .client(request.id, wantsKeys: wantsKeys), principal: request.principal,
            receivedAt: node.now,
            deadline: node.deadline(of: request))
        if node.core.isLeader { receive(read, node, &reads) } else { forward(read, &node) }
    }

    /// Queues a lease request on the leader for a read round.
    private mutating func receive(
        _ read: LeaseRead, _ node: borrowing NodeState, _ reads: inout ReadPath
    ) {
        if read.purpose == .renew { expirer.hold(for: read, node) }
        reads.pending.add(read)
    }

    /// Forwards a client's lease request to the leader, now or once there is one.
    private mutating func forward(_ read: LeaseRead, _ node: inout NodeState) {
        send(
            read,
            context: forwarded.add(ForwardedLeaseRequest(read: read), deadline: read.deadline),
            &node)
    }

    private func send(_ read: LeaseRead, context: UInt64, _ node: inout NodeState) {
        guard let leader = node.core.leader, node.canForward else { return }
        // Always send the user, because the leader may have enabled authentication before this
        // member has.
        let call = PeerMessage.LeaseRequest(
            context: context, purpose: read.purpose, lease: read.lease,
            principal: read.principal)
        node.effects.append(.sendPeer(to: leader, frame: PeerCodec.encode(.leaseRequest(call))))
    }

    /// Resends the pending requests after a leader change. Renewals and queries are idempotent.
    mutating func resendPending(_ node: inout NodeState, _ reads: inout ReadPath) {
        for context in forwarded.numbers {
            guard let pending = forwarded[context], pending.response == nil else { continue }
            var read = pending.read
            guard node.core.isLeader else {
                send(read, context: context, &node)
                continue
            }
            _ = forwarded.remove(context)
            read.receivedAt = node.now
            receive(read, node, &reads)
        }
    }

    mutating func acceptForwarded(
        _ call: PeerMessage.LeaseRequest, from peer: MemberID, _ node: inout NodeState,
        _ reads: inout ReadPath
    ) {
        guard node.core.isLeader else {
            return reply(.notLeader, to: peer, context: call.context, &node)
        }
        receive(
            LeaseRead(
                purpose: call.purpose, lease: call.lease,
                caller: .member(peer, context: call.context), principal: call.principal,
                receivedAt: node.now, deadline: node.ownDeadline), node, &reads)
    }

    /// Serves a request once its read round is confirmed and the read index is applied.
    mutating func roundConfirmed(
        _ read: LeaseRead, _ node: inout NodeState, _ reads: inout ReadPath
    ) {
        guard node.core.isLeader else {
            if case .member = read.caller {
                respond(read, .notLeader, &node)
            } else {
                forward(read, &node)
            }
            return
        }
        guard expirer.clock.isRunning else { return reads.pending.putAside(read) }
        expirer.load(shard: LeaseShard.of(read.lease), node)
        do throws(EtcdError) {
            switch read.purpose {
            case .renew:
                try node.store.checkRenewal(of: read.lease, by: read.principal)
                renew(read, &node, &reads)
            case .query:
                try node.store.checkUser(read.principal)
                query(read, &node, &reads)
            }
        } catch {
            if read.purpose == .renew { expirer.clock.release(read.lease, for: read.receivedAt) }
            respond(read, .rejected(error), &node)
        }
    }

    private mutating func renew(
        _ read: LeaseRead, _ node: inout NodeState, _ reads: inout ReadPath
    ) {
        switch expirer.clock.renew(read.lease, from: read.receivedAt, now: node.now) {
        case .renewed(let seconds):
            renewalCount &+= 1
            respond(
                read,
                .alive(secondsLeft: seconds, granted: seconds, index: node.store.appliedIndex),
                &node)
        case .gone: respond(read, .gone(index: node.store.appliedIndex), &node)
        case .isExpiring: reads.pending.putAside(read, node)
        case .hasCheckpoint:
            guard expirer.clearCheckpoint(for: read, &node) else {
                return checkpointed.append(read)
            }
            renew(read, &node, &reads)
        }
    }

    /// Ends a series of `roundConfirmed` calls. After a leader change, every lease may have a
    /// checkpoint, so the renewals of a series share the entries that clear theirs.
    mutating func clearCheckpoints(_ node: inout NodeState, _ reads: inout ReadPath) {
        guard !checkpointed.isEmpty else { return }
        expirer.proposeClearing(for: checkpointed, &node)
        for read in checkpointed { reads.pending.putAside(read, node) }
        checkpointed = []
    }

    private mutating func query(
        _ read: LeaseRead, _ node: inout NodeState, _ reads: inout ReadPath
    ) {
        // Wait for the outcome of an expiry that is in flight.
        guard !expirer.clock.isExpiring(read.lease) else {
            return reads.pending.putAside(read, node)
        }
        guard let lease = node.store.lease(read.lease) else {
            return respond(read, .gone(index: node.store.appliedIndex), &node)
        }
        respond(
            read,
            .alive(
                secondsLeft: expirer.clock.secondsLeft(lease.id, now: node.now) ?? 0,
                granted: lease.grantedSeconds, index: node.store.appliedIndex), &node)
    }

    // MARK: - Responses

    private func respond(
        _ read: LeaseRead, _ outcome: PeerMessage.LeaseResponse.Outcome, _ node: inout NodeState
    ) {
        switch read.caller {
        case .client(let request, let wantsKeys):
            respondToClient(request, read, wantsKeys: wantsKeys, outcome, &node)
        case .member(let peer, let context): reply(outcome, to: peer, context: context, &node)
        }
    }

    private func reply(
        _ outcome: PeerMessage.LeaseResponse.Outcome, to peer: MemberID, context: UInt64,
        _ node: inout NodeState
    ) {
        let response = PeerMessage.LeaseResponse(context: context, outcome: outcome)
        node.effects.append(.sendPeer(to: peer, frame: PeerCodec.encode(.leaseResponse(response))))
    }

    mutating func handleResponse(_ response: PeerMessage.LeaseResponse, _ node: inout NodeState) {
        guard let pending = forwarded[response.context], pending.response == nil else { return }
        switch response.outcome {
        case .rejected(let error):
            guard let request = forwarded.remove(response.context)?.read.request else { return }
            node.fail(request, error, detail: "")
        case .alive where pending.read.purpose == .renew,
            .gone where pending.read.purpose == .renew:
            // The leader has checked the permission, and nothing is read from this member's store.
            _ = forwarded.remove(response.context)
            respond(pending.read, response.outcome, &node)
        case .alive(_, _, let index), .gone(let index):
            forwarded.update(response.context) { $0.response = response.outcome }
            awaitingApply.push(index, response.context)
            serveApplied(&node)
        case .notLeader:
            break  // The request is resent once a leader is known.
        }
    }

    mutating func serveApplied(_ node: inout NodeState) {
        while let first = awaitingApply.first, first.key <= node.store.appliedIndex {
            awaitingApply.popFirst()
            serveForwarded(first.value, &node)
        }
    }

    mutating func refuseAwaitingApply(_ node: inout NodeState) {
        while let waiting = awaitingApply.popFirst() {
            guard let request = forwarded.remove(waiting.value)?.read.request else { continue }
            node.effects.append(.fail(request, node.lagRefusal))
        }
    }

    private mutating func serveForwarded(_ context: UInt64, _ node: inout NodeState) {
        guard let pending = forwarded.remove(context), let outcome = pending.response else {
            return
        }
        respond(pending.read, outcome, &node)
    }

    private func respondToClient(
        _ request: RequestID, _ read: LeaseRead, wantsKeys: Bool,
        _ outcome: PeerMessage.LeaseResponse.Outcome, _ node: inout NodeState
    ) {
        let alive: (secondsLeft: Int64, granted: Int64)?
        switch outcome {
        case .alive(let secondsLeft, let granted, _): alive = (secondsLeft, granted)
        case .gone: alive = nil
        case .rejected(let error): return node.fail(request, error, detail: "")
        case .notLeader: preconditionFailure("a notLeader response must be retried")
        }
        var message: [UInt8] = []
        switch read.purpose {
        case .renew:
            LeaseKeepAliveResponse.append(
                node.responseHeader, id: read.lease, ttl: alive?.secondsLeft ?? 0, to: &message)
        case .query:
            LeaseTimeToLiveResponse.append(
                node.responseHeader, id: read.lease, ttl: alive?.secondsLeft ?? -1,
                grantedTTL: alive?.granted ?? 0, to: &message)
            if alive != nil, wantsKeys {
                do throws(EtcdError) {
                    try node.store.check(.read, lease: read.lease, by: read.principal)
                    let response = try node.store.appendingKeys(
                        ofLease: read.lease, to: message, within: node.settings.directRange)
                    return node.respond(request, with: response)
                } catch {
                    return node.fail(request, error, detail: "")
                }
            }
        }
        node.respond(request, message)
    }

    mutating func failExpired(_ node: inout NodeState) {
        while let (pending, _) = forwarded.removeExpired(now: node.now) {
            if let request = pending.read.request { failTimedOut(request, &node) }
        }
    }

    func failTimedOut(_ request: RequestID, _ node: inout NodeState) {
        node.fail(
            request, node.core.leader == nil ? .noLeader : .timeout,
            detail: "the leader did not respond to the lease request in time")
    }

    mutating func respondLeases(
        _ request: RequestID, by principal: Principal?, _ node: inout NodeState
    ) {
        do throws(EtcdError) {
            let response = try node.store.leasesResponse(
                header: node.responseHeader, by: principal, within: node.settings.directRange,
                expiry: expirer.expiryOrder)
            node.respond(request, with: response)
        } catch {
            node.fail(request, error, detail: "")
        }
    }
}
