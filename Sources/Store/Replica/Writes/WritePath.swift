import EtcdWire
import KVCore
import MartletBounds
import MartletDurableLog
import MartletRaftCore

/// The write path, in the order in which an admitted put passes through it.
///
/// Invariants: at most one attempt of a write takes effect, and its client gets exactly one
/// response, which comes from this member's own apply unless it is an error.
struct WritePath: ~Copyable {
    /// Writes that wait for their entry to be applied, membership changes included.
    var pending: PendingWrites
    /// Frees space for writes, and throttles them while it cannot.
    var compactor: Compactor
    var backlog = ApplyBacklog()
    /// When to retry the writes that a leader rejected; `.max` while there are none.
    var retryAt: Microseconds = .max
    private let valueChecks: ValueChecks?

    init(firstSequence: UInt64, history: HistorySettings, valueChecks: ValueChecks?) {
        pending = PendingWrites(firstSequence: firstSequence)
        compactor = Compactor(history)
        self.valueChecks = valueChecks
    }

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        min(min(pending.nextDeadline ?? .max, retryAt), compactor.nextDeadline(node))
    }

    // MARK: - 1. Parse and validate

    mutating func accept(
        _ request: ClientRequest, _ node: inout NodeState, _ reads: inout ReadPath
    ) throws(RequestFailure) {
        let body = request.body[...]
        switch request.kind {
        case .put:
            let put = try parse { () throws(WireError) in try PutRequest(decoding: body) }
            try check { () throws(EtcdError) in try RequestValidation.check(put) }
            guard !node.store.needsValidation(put) else {
                return try proposeChecked(.put, body, for: request, writing: TxnRequest(put), &node)
            }
            propose(.put, body, for: request, keys: 0, &node)
        case .deleteRange:
            let deletion = try parse { () throws(WireError) in
                try DeleteRangeRequest(decoding: body)
            }
            try check { () throws(EtcdError) in try RequestValidation.check(deletion) }
            propose(.deleteRange, body, for: request, &node)
        case .txn:
            let txn = try parse { () throws(WireError) in try TxnRequest(decoding: body) }
            let limit = node.settings.maxTxnOperations
            try check { () throws(EtcdError) in
                try RequestValidation.checkOperations(txn, maximumOperations: limit)
            }
            if txn.isSerializable, node.store.allows(txn, to: request.principal) {
                node.enqueue(.txn(Shared(txn)), for: request)
            } else if txn.isReadOnly {
                reads.pending.add(request, .txn(Shared(txn)), node)
            } else if node.store.needsValidation(txn) {
                try proposeChecked(.txn, body, for: request, writing: txn, &node)
            } else {
                propose(.txn, body, for: request, keys: node.store.keyCount(of: txn), &node)
            }
        case .compact:
            _ = try parse { () throws(WireError) in try CompactionRequest(decoding: body) }
            propose(.compact, body, for: request, &node)
        case .leaseGrant: try acceptGrant(request, &node)
        case .leaseRevoke:
            _ = try parse { () throws(WireError) in try LeaseRevokeRequest(decoding: body) }
            propose(.leaseRevoke, body, for: request, &node)
        case .range, .leaseKeepAlive, .leaseTimeToLive, .leaseLeases, .memberList, .hashKV,
            .barrier, .probe, .changeMembership, .member, .moveLeader, .alarm, .auth,
            .extensionRequest:
            preconditionFailure("reads and membership changes must not be routed to the write path")
        }
    }

    /// Chooses the lease ID and raises the TTL to the minimum before creating the entry, because
    /// apply must not depend on randomness or the election timeout.
    private mutating func acceptGrant(
        _ request: ClientRequest, _ node: inout NodeState
    ) throws(RequestFailure) {
        let body = request.body[...]
        var grant = try parse { () throws(WireError) in try LeaseGrantRequest(decoding: body) }
        try check { [grant] () throws(EtcdError) in try RequestValidation.check(grant) }
        try node.checkLeaseCount()
        grant.ttl = max(grant.ttl, node.settings.minLeaseSeconds)
        while grant.id == 0 { grant.id = Int64(node.random.next() >> 1) }
        var bytes: [UInt8] = []
        grant.encode(into: &bytes)
        propose(.leaseGrant, bytes[...], for: request, &node)
    }

    /// Proposes a write, or first requests validation if a rule applies to its values. The entry
    /// records the revision of the rules.
    @inline(never)
    mutating func proposeChecked(
        _ kind: EntryKind, _ body: ArraySlice<UInt8>, for request: ClientRequest,
        writing transaction: TxnRequest, _ node: inout NodeState
    ) throws(RequestFailure) {
        // A caller without permission triggers no validation, and learns nothing about the rules.
        // Apply checks indirect permissions only after the rules, so a write that it has returned
        // must always be validated, or it would be returned forever.
        guard !request.isValidated, let valueChecks,
            request.isRevalidation || node.store.allows(transaction, to: request.principal)
        else { return propose(kind, body, for: request, &node) }
        guard !valueChecks.appliesToValue(of: transaction) else {
            return node.effects.append(.validate(request.held(since: node.now)))
        }
        var request = request
        request.extras += EntryExtras(ruleRevision: valueChecks.revision()).encode()
        propose(kind, body, for: request, &node)
    }

    // MARK: - 2. Propose, forward, or wait

    /// Starts a write, or queues it until its window is open.
    ///
    /// - Parameter keys: The number of keys that it may visit through ranges and leases, if known.
    mutating func propose(
        _ kind: EntryKind, _ body: ArraySlice<UInt8>, for request: ClientRequest, keys: Int? = nil,
        _ node: inout NodeState
    ) {
        let work: Int = Work.ofWrite(
            keys: keys ?? node.store.keyCount(ofEntry: kind, body), bytes: body.count)
        let lane: RequestQueue.Lane = node.isBulk(work) ? .bulkWrites : .smallWrites
        let deadline: RequestDeadline = node.deadline(of: request)
        if node.queue.isClear(lane, for: request.client), isWindowOpen(in: lane, node) {
            return start(kind, body, for: request, work: work, deadline: deadline, &node)
        }
        node.queue.add(
            .write(kind, body, request, work: work), to: lane, request: request.id,
            client: request.client, deadline: deadline)
    }

    /// Whether the window of small or of bulk writes is open.
    func isWindowOpen(in lane: RequestQueue.Lane, _ node: borrowing NodeState) -> Bool {
        let work: Int = lane == .bulkWrites ? pending.work.bulk : pending.work.small
        if work < node.settings.scheduling.writeWindowWork { return true }
        // The queued writes are refused without waiting for those that were forwarded.
        if node.isBehind { return true }
        Bound.writeWindow.reached()
        return false
    }

    @inline(__always)
    mutating func start(
        _ kind: EntryKind, _ body: ArraySlice<UInt8>, for request: ClientRequest, work: Int,
        deadline: RequestDeadline, _ node: inout NodeState
    ) {
        guard node.now < deadline.time else { return failQueued(request.id, &node) }
        let entry = node.makeEntry(
            kind, sequence: pending.nextSequence, by: request.principal, extras: request.extras,
            body)
        var write = PendingWrite(
            request: request.id, entry: entry, work: work, isBulk: node.isBulk(work))
        let ignoresLag: Bool = request.isCleanUp && !node.core.isLeader
        switch ignoresLag ? forward(entry, &node) : offer(entry, work: write.work, &node) {
        case .sent: write.sentTerm = node.core.term
        case .busy: write.wasRejected = true
        case .noSpace: return failFull(write.request, &node)
        case .behind: return node.effects.append(.fail(write.request, node.lagRefusal))
        case .mustWait: break
        }
        pending.add(write, deadline: deadline)
    }

    /// The result of an attempt to propose or forward a write.
    enum Offer {
        /// The write is in this member's log, or is being forwarded to the leader.
        case sent
        /// This leader has too many unapplied entries. The write is retried shortly.
        case busy
        /// This member's disk is full.
        case noSpace
        /// This member is behind its cluster.
        case behind
        /// No leader can accept the write now.
        case mustWait
    }

    /// Proposes or forwards a write. No earlier attempt of it may still be able to commit.
    mutating func offer(_ entry: [UInt8], work: Int, _ node: inout NodeState) -> Offer {
        if node.core.isLeader {
            // During a leadership transfer, the write waits for a leader with disk space.
            if node.log.isDiskFull, !node.core.isTransferring { return .noSpace }
            switch proposeWrite(entry, work: work, from: node.id, &node) {
            case .accepted: return .sent
            case .full:
                scheduleRetry(node)
                return .busy
            case .notLeader, .transferring, .configurationBusy, .configurationInvalid:
                return .mustWait
            }
        }
        // A member that cannot follow the log would never learn the write's outcome.
        if node.isBehind { return .behind }
        if node.isBehindOnFullDisk { return .noSpace }
        return forward(entry, &node)
    }

    private func forward(_ entry: [UInt8], _ node: inout NodeState) -> Offer {
        guard node.canForward else { return .mustWait }
        node.forwards.append(entry)
        return .sent
    }

    /// Proposes a client's write on the leader, unless apply lags too far in bytes or in work.
    mutating func proposeWrite(
        _ entry: [UInt8], work: Int, from origin: MemberID, _ node: inout NodeState
    ) -> Raft.ProposeResult {
        guard !node.isTailFull else {
            Bound.unappliedBytes.reached()
            return .full
        }
        let isBulk: Bool = node.isBulk(work)
        guard !isBulk || backlog.hasCapacity(for: origin, node),
            compactor.admitWrite(byteCount: entry.count, &node)
        else { return .full }
        let result: Raft.ProposeResult = node.proposeHere(entry)
        if isBulk, case .accepted(let index) = result { backlog.add(work, from: origin, at: index) }
        return result
    }
}

// MARK: - 3. Append to the log

/// Entries that other components propose join the path here.
extension NodeState {
    func isBulk(_ work: Int) -> Bool { work > settings.scheduling.smallRequestWork }

    /// Encodes an entry from this member, in a format that the cluster version allows. The leader
    /// sets the timestamp, also for forwarded entries.
    mutating func makeEntry(
        _ kind: EntryKind, sequence: UInt64 = 0, by principal: Principal? = nil,
        extras: [UInt8] = [], _ body: ArraySlice<UInt8>
    ) -> [UInt8] {
        makeEntry(
            kind, for: Origin(member: id, boot: boot, sequence: sequence), by: principal,
            extras: extras, body)
    }

    /// Encodes an entry for a request that any member may have received.
    @inline(__always)
    mutating func makeEntry(
        _ kind: EntryKind, for origin: Origin, by principal: Principal?, extras: [UInt8],
        _ body: ArraySlice<UInt8>
    ) -> [UInt8] {
        let isTimed = store.versionRecord.clusterVersion > ClusterVersionRecord.firstVersion
        let time = isTimed && core.isLeader ? entryClock.next(now: now) : 0
        return Envelope.encode(
            kind: kind, origin: origin,
            authRevision: principal?.authRevision ?? 0,
            time: isTimed ? time : nil,
            user: principal?.name[...] ?? [], extras: isTimed ? extras[...] : [], body: body)
    }

    /// Appends an entry to the leader's log.
    mutating func proposeHere(
        _ entry: [UInt8], configuration: Configuration? = nil
    ) -> Raft.ProposeResult {
        guard restoreGate.mode == .open || restoreGate.allows(entry) else { return .full }
        guard log.unsyncedByteCount < settings.maxUnsyncedBytes else {
            Bound.unsyncedBytes.reached()
            return .full
        }
        guard hasDiskSpace(for: entry, isConfiguration: configuration != nil) else { return .full }
        let result = core.propose(
            Raft.Proposal(
                byteCount: UInt32(entry.count), digest: entryDigest(entry),
                configuration: configuration), now: now)
        if case .accepted(let index) = result {
            entryClock.note(entry)
            tail.append(entry, at: index)
        }
        return result
    }

    /// Proposes an entry that no client waits for. It may be lost, so the caller must propose it
    /// again if necessary.
    mutating func proposeInternal(_ kind: EntryKind, _ body: [UInt8]) {
        let entry = makeEntry(kind, body[...])
        if core.isLeader {
            _ = proposeHere(entry)
        } else if canForward {
            forwards.append(entry)
        }
    }
}

// MARK: - 4. Respond, once Raft has committed the entry and the store has applied it

extension WritePath {
    mutating func complete(
        _ envelope: Envelope, at index: LogIndex, with result: ApplyResult, _ node: inout NodeState
    ) {
        guard envelope.origin.member == node.id, envelope.origin.boot == node.boot else { return }
        if case .failure(let error) = result.outcome, error == .noSpace,
            node.store.compactionMakesRoom
        {
            // The write has changed nothing, and its failure makes the leader compact.
            pending.update(envelope.origin.sequence) { $0.markRejected() }
            return scheduleRetry(node)
        }
        guard let write = pending.remove(envelope.origin.sequence) else { return }
        node.wait = .entry(index)
        if case .configuration = result.outcome {
            node.respondToMembershipChange(write)
        } else if case .failure(let error) = result.outcome, error.code == .aborted,
            valueChecks != nil,
            var request = ClientRequest(revalidating: envelope, id: write.request)
        {
            request.timeoutMicroseconds = write.wantedUntil - min(write.wantedUntil, node.now)
            node.effects.append(.revalidate(request))
        } else {
            respond(write, with: result, &node)
        }
        node.wait = .none
    }

    private func respond(_ write: PendingWrite, with result: ApplyResult, _ node: inout NodeState) {
        var message: [UInt8] = []
        switch result.encodeResponse(node.responseHeader, into: &message) {
        case .encoded: node.respond(write.request, message)
        case .failed(let error):
            node.fail(write.request, error, detail: error == .noSpace ? node.noSpaceDetail : "")
        case .large: node.respond(write.request, inSteps: result.largeResponse(node.responseHeader))
        case .noResponse: node.respond(write.request, [])
        }
    }
}
