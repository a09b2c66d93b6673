import EtcdWire
import KVCore
import MartletRaftCore

/// The read path: serializable reads are served at once, linearizable reads after a ReadIndex
/// round.
///
/// Invariant: a read leaves `pending` only when the leader has confirmed a round that began after
/// the read arrived and this member has applied that far, or with an error.
struct ReadPath: ~Copyable {
    /// Leases, watches and admission also queue here when they need up-to-date state.
    var pending: PendingReads

    init(firstContext: UInt64) { pending = PendingReads(firstContext: firstContext) }

    var nextDeadline: Microseconds { pending.nextDeadline ?? .max }

    private func acceptedRange(_ body: ArraySlice<UInt8>) throws(RequestFailure) -> RangeRequest {
        let range = try parse { () throws(WireError) in try RangeRequest(decoding: body) }
        try check { () throws(EtcdError) in try RequestValidation.check(range) }
        return range
    }

    mutating func acceptRange(
        _ request: ClientRequest, _ node: inout NodeState
    ) throws(RequestFailure) {
        let range = try acceptedRange(request.body[...])
        // A serializable read that local state denies gets a read round too, because that state may
        // be stale.
        guard range.serializable, node.store.allows(range, to: request.principal) else {
            return pending.add(request, .range(Shared(consume range)), node)
        }
        guard node.mayRead(in: range.lane, for: request.client), !node.queue.isMemoryFull else {
            return node.enqueue(.range(Shared(consume range)), for: request)
        }
        let earlierWork: Int = node.responseWork
        node.serve(range, for: request.id, by: request.principal)
        node.chargeRead(in: range.lane, since: earlierWork)
    }

    mutating func acceptMemberList(
        _ request: ClientRequest, _ node: inout NodeState
    ) throws(RequestFailure) {
        let isLinearizable = try parse { () throws(WireError) -> Bool in
            var reader = WireReader(request.body[...])
            var linearizable = false
            while let tag = try reader.nextTag() {
                if tag.fieldNumber == 1 {
                    linearizable = try reader.readBool(tag)
                } else {
                    try reader.skip(tag)
                }
            }
            return linearizable
        }
        if isLinearizable {
            pending.add(
                request.id, .members, by: request.principal, deadline: node.deadline(of: request))
        } else {
            node.respondMembers(request.id)
        }
    }

    /// Lists the alarms after a read round. Operators need them most when no round can finish, so
    /// the member then responds from its own state, after an election timeout at the latest.
    mutating func acceptAlarmList(
        _ request: ClientRequest, kind: Alarm.Kind?, _ node: inout NodeState,
        _ corruption: borrowing CorruptionGuard
    ) {
        guard node.core.leader != nil, !corruption.isAlarmed, !node.isBehindOnFullDisk else {
            return node.respondAlarms(request.id, kind: kind)
        }
        var deadline = node.deadline(of: request)
        deadline.time = min(
            deadline.time, node.now + node.settings.raft.electionTimeoutMicroseconds)
        pending.add(request.id, .alarms(kind), deadline: deadline)
    }

    func acceptHash(_ request: ClientRequest, _ node: inout NodeState) throws(RequestFailure) {
        let revision = try parse { () throws(WireError) -> Int64 in
            var reader = WireReader(request.body[...])
            var revision: Int64 = 0
            while let tag = try reader.nextTag() {
                if tag.fieldNumber == 1 {
                    revision = try reader.readInt64(tag)
                } else {
                    try reader.skip(tag)
                }
            }
            return revision
        }
        // As in etcd, the hash is this member's own, so that members can be compared.
        node.respondHash(revision: revision, for: request.id)
    }

    /// Requests one read index for all reads of this batch.
    mutating func startRound(_ node: inout NodeState) {
        guard node.core.leader != nil else { return }
        guard let (context, calls) = pending.issue(now: node.now) else { return }
        node.core.read(context: context, calls: calls, now: node.now)
    }

    /// Fails a read that has timed out. As in etcd, the error distinguishes the client's deadline
    /// from the member's.
    func failExpired(_ request: RequestID, deadline: RequestDeadline, _ node: inout NodeState) {
        if node.core.leader == nil {
            node.fail(
                request, deadline.isSetByClient ? .deadlineExceeded : .noLeader,
                detail: "a linearizable read needs a leader; check that a majority is running")
        } else {
            node.fail(
                request, deadline.isSetByClient ? .deadlineExceeded : .timeout,
                detail: node.isBehindOnFullDisk
                    ? node.diskFullDetail : "the leader did not confirm its leadership in time")
        }
    }

    mutating func failAll(_ failure: RequestFailure, _ node: inout NodeState) {
        for read in pending.removeAll() {
            guard let request = read.request else { continue }
            if case .alarms(let kind) = read.kind {
                node.respondAlarms(request, kind: kind)
            } else {
                node.effects.append(.fail(request, failure))
            }
        }
    }
}
