import EtcdWire
import KVCore
import MartletBounds

/// Admits client requests and routes them to a component.
///
/// Key permissions are checked when an entry is applied or a read is served. Admission checks only
/// that the user exists, so that unauthenticated clients cannot fill the log. A request is never
/// denied on stale state: if this member's state denies it, it is checked again after a read round.
extension Replica {
    /// Admits a request and routes it. A request that local state denies waits for a read round.
    mutating func accept(_ request: ClientRequest) {
        if let failure = node.sizeFailure(of: request.body) {
            return node.effects.append(.fail(request.id, failure))
        }
        guard admitPendingRequest(request) else { return }
        do throws(EtcdError) {
            guard !request.kind.needsReadRound || node.mayAuthorizeWithoutRound else {
                return awaitRound(request)
            }
            try node.authorize(request)
        } catch {
            guard request.kind != .hashKV else { return node.fail(request.id, error, detail: "") }
            return awaitRound(request)
        }
        route(request)
    }

    private mutating func awaitRound(_ request: ClientRequest) {
        reads.pending.add(
            request.id, .admission(Shared(request.held(since: node.now))),
            deadline: node.deadline(of: request))
    }

    /// Authorizes and routes a request after its read round.
    private mutating func acceptAfterRound(_ request: ClientRequest) {
        do throws(EtcdError) {
            try node.authorize(request)
        } catch {
            return node.fail(request.id, error, detail: "")
        }
        route(request)
    }

    /// Whether another request may wait on this member. If not, fails the request.
    private mutating func admitPendingRequest(_ request: ClientRequest) -> Bool {
        guard
            pendingRequestCount < node.settings.maxPendingRequests
                || request.kind == .leaseKeepAlive
        else {
            Bound.parkedCalls.reached()
            let detail = """
                this member already has \(node.settings.maxPendingRequests) pending requests; \
                send fewer at a time
                """
            node.fail(request.id, .tooManyRequests, detail: detail)
            return false
        }
        return true
    }

    /// Routes an authorized request to its component.
    private mutating func route(_ request: ClientRequest) {
        do throws(RequestFailure) {
            if node.restoreGate.mode != .open { try node.restoreGate.check(request.kind) }
            if corruption.isAlarmed, request.kind.dependsOnData {
                throw RequestFailure(.corrupt, detail: corruption.detail(node))
            }
            if !node.hasMinimumVersion, request.changesStore {
                guard !node.isBehind else { throw node.lagRefusal }
                return versionManager.gatedRequests.add(request, node)
            }
            switch request.kind {
            case .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke:
                try writes.accept(request, &node, &reads)
            case .range: try reads.acceptRange(request, &node)
            case .leaseKeepAlive: try leases.accept(request, purpose: .renew, &node, &reads)
            case .leaseTimeToLive: try leases.accept(request, purpose: .query, &node, &reads)
            case .leaseLeases:
                reads.pending.add(request, .leases, node)
            case .memberList: try reads.acceptMemberList(request, &node)
            case .hashKV: try reads.acceptHash(request, &node)
            case .barrier:
                reads.pending.add(request.id, .barrier, deadline: node.deadline(of: request))
            case .probe:
                var point = RangeRequest()
                point.key = [0]
                try check { () throws(EtcdError) in
                    _ = try node.store.encodePoint(point, header: node.responseHeader)
                }
                node.respond(request.id, [])
            case .changeMembership: try membership.acceptRecord(request, &node, &writes)
            case .member(let kind): try membership.acceptChange(request, kind, &node, &writes)
            case .moveLeader: try transfers.accept(request, &node, &preference)
            case .alarm: try writes.acceptAlarm(request, &node, &reads, corruption)
            case .auth(.change): writes.acceptAuthChange(request, &node)
            case .auth(let call): reads.pending.add(request, .auth(call, body: request.body), node)
            case .extensionRequest(.purge): try writes.acceptPurge(request, &node)
            case .extensionRequest(let call):
                try writes.acceptExtension(request, call, &node, &reads)
            }
        } catch {
            node.effects.append(.fail(request.id, error))
        }
    }

    // MARK: - Pending requests

    mutating func serveReads() {
        guard reads.pending.count > 0 else { return }
        defer { node.wait = .none }
        while let read = reads.pending.popReady(applied: node.store.appliedIndex) {
            node.wait = .round(endedAt: reads.pending.readySince)
            let deadline: RequestDeadline = reads.pending.readyDeadline
            guard let lane = read.kind.lane else {
                serve(read)
                continue
            }
            if node.mayRead(in: lane, for: read.client) {
                serve(read, in: lane, deadline: deadline)
            } else {
                node.enqueue(read, in: lane, deadline: deadline)
            }
        }
        leases.clearCheckpoints(&node, &reads)
    }

    /// Serves a read whose turn has come, and charges its work.
    mutating func serve(_ read: PendingRead, in lane: RequestQueue.Lane, deadline: RequestDeadline)
    {
        let earlierWork: Int = node.responseWork
        if node.queue.isMemoryFull, node.mayBeLarge(read) {
            node.enqueue(read, in: .awaitingMemory, deadline: deadline)
        } else {
            serve(read)
        }
        node.chargeRead(in: lane, since: earlierWork)
    }

    private mutating func serve(_ read: PendingRead) {
        if case .lease(let lease) = read.kind { return leases.roundConfirmed(lease, &node, &reads) }
        if case .watch(let stream) = read.kind {
            return watches.roundEnded(
                on: stream, by: read.principal, isConfirmed: true, node, &reads)
        }
        guard let request = read.request else {
            preconditionFailure("only watches and forwarded lease requests have no request ID")
        }
        switch read.kind {
        case .range(let range): node.serve(range.value, for: request, by: read.principal)
        case .txn(let txn): node.serve(txn.value, for: request, by: read.principal)
        case .leases: leases.respondLeases(request, by: read.principal, &node)
        case .auth(let call, let body): node.serve(call, body, for: request, by: read.principal)
        case .extensionRequest(let call, let body):
            node.serve(call, body, for: request, by: read.principal)
        case .admission(let call): acceptAfterRound(call.value)
        case .members:
            if let rejection = node.authorizationError(of: read.principal, needsRoot: false) {
                node.fail(request, rejection, detail: "")
            } else {
                node.respondMembers(request)
            }
        case .alarms(let kind): node.respondAlarms(request, kind: kind)
        case .barrier: node.respond(request, [])
        case .lease, .watch: break
        }
    }

    mutating func failExpiredReads() {
        while let (read, deadline) = reads.pending.removeExpired(now: node.now) {
            if case .watch(let stream) = read.kind {
                watches.roundEnded(on: stream, by: read.principal, isConfirmed: false, node, &reads)
                continue
            }
            guard let request = read.request else { continue }
            if case .lease = read.kind {
                leases.failTimedOut(request, &node)
            } else if case .alarms(let kind) = read.kind {
                node.respondAlarms(request, kind: kind)
            } else {
                reads.failExpired(request, deadline: deadline, &node)
            }
        }
        reads.pending.retryIfDue(now: node.now)
    }

    mutating func serveGatedRequests() {
        guard versionManager.gatedRequests.count > 0 else { return }
        for request in versionManager.gatedRequests.takeDue(&node) { route(request) }
    }
}
