import EtcdMessages
import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// Sends the clients' requests and checks their responses.
extension SimulationRun {
    /// The client's timeout, which is longer than a member's request timeout on the slowest clock.
    var clientTimeoutMicroseconds: Microseconds {
        let timeout: Microseconds = scenario.settings.requestTimeoutMicroseconds
        let drift: Microseconds = timeout * scenario.machine.slowestPerMillion / 1_000_000
        return timeout + max(1_000_000, drift + 100_000)
    }

    func scheduleClients() {
        for session in clients.sessions.indices {
            schedule(.session(session), in: clients.random.draw(UInt64(1)...1_000_000))
        }
        for watcher in clients.watchers.indices {
            schedule(.watcher(watcher), in: clients.random.draw(UInt64(1)...2_000_000))
        }
        for client in lockClients { client.act() }
    }

    /// The members that clients send requests to.
    var reachable: [Int] {
        phase == .faults ? members.indices.filter { members[$0].isRunning } : healed
    }

    // MARK: - Sessions

    func sessionActs(_ session: Int) {
        guard phase != .quiet else { return }
        let mean =
            UInt64(clients.sessions.count) * 1_000_000 / max(1, scenario.work.requestsPerSecond)
        schedule(.session(session), in: clients.random.draw(1...2 * mean))
        guard clients.sessions[session].requestID == nil else { return }
        if clients.random.chance(50) || !reachable.contains(clients.sessions[session].member) {
            guard let other = clients.random.pick(reachable) else { return }
            clients.sessions[session].member = other
        }
        let member = members[clients.sessions[session].member]
        var callers = [session]
        if clients.random.chance(150) {
            // Several clients send to the same member simultaneously.
            callers += idleSessions.filter {
                $0 != session && clients.sessions[$0].member == member.position
            }
        }
        call(member, from: callers)
    }

    private var idleSessions: [Int] {
        clients.sessions.indices.filter { clients.sessions[$0].requestID == nil }
    }

    private func call(_ member: Member, from callers: [Int]) {
        guard member.isRunning, !callers.isEmpty else { return }
        let batch = callers.map { makeRequest($0, to: member) }
        let requests: [ClientRequest] = batch.map { call in
            var request = ClientRequest(
                id: call.id, kind: call.kind, body: call.body, principal: call.principal,
                extras: call.extras,
                timeoutMicroseconds: call.timeoutMicroseconds)
            request.client = Self.client(ofSession: call.session)
            return request
        }
        deliver(.requests(requests), to: member)
    }

    /// Makes one in `share` of the idle clients send a request to a member simultaneously.
    func sendBurst(_ member: Member, share: Int) {
        guard phase == .faults, member.isRunning else { return }
        let idle = idleSessions
        let callers = Array(idle.prefix((idle.count + share - 1) / share))
        for session in callers { clients.sessions[session].member = member.position }
        call(member, from: callers)
    }

    /// After an acknowledged write, sends requests to members that still follow a deposed leader,
    /// to provoke stale reads.
    func seekDeposed() {
        guard phase == .faults else { return }
        let leaders = runningMembers.filter { $0.process!.replica.isLeader }
        guard leaders.count > 1, let oldest = leaders.map({ $0.process!.replica.term }).min()
        else { return }
        let believers = runningMembers.filter { member in
            let replica = member.process
            return replica?.replica.term == oldest && replica?.replica.leader != nil
        }
        for (place, session) in idleSessions.enumerated() {
            let member = believers[place % believers.count]
            clients.sessions[session].member = member.position
            call(member, from: [session])
        }
    }

    private func makeRequest(_ session: Int, to member: Member) -> SimulatedRequest {
        let id = clients.newID()
        let request = clients.generator.next(
            id, leases: clients.oracle.leases.recent(8), revision: clients.oracle.acknowledged,
            users: clients.oracle.model.users)
        clients.logIn(session)
        let call = SimulatedRequest(
            id: id, session: session, operation: request, invokedAt: now, member: member.position,
            boot: member.boot, floor: clients.oracle.acknowledged,
            compactionFloor: clients.oracle.acknowledgedCompaction,
            timeoutMicroseconds: clients.random.chance(200)
                ? clients.random.draw(UInt64(20_000)...3_500_000) : nil,
            principal: clients.sessions[session].principal,
            // Use a hash, because a random draw would shift all later draws.
            isManual: (id &* 0x9e37_79b9_7f4a_7c15) >> 32 % 1_000 < scenario.work.reasonPermille,
            usersFloor: clients.oracle.acknowledgedUsers,
            versionFloor: clients.oracle.model.clusterVersion)
        clients.requests[id] = call
        clients.sessions[session].requestID = id
        clients.oracle.invoked(call)
        clients.history.invoked(call)
        log("client \(session) sends to n\(member.id): \(call.summary) (request \(id))")
        schedule(.giveUp(id), in: clientTimeoutMicroseconds)
        if clients.random.chance(scenario.work.cancelPermille) {
            let longest: UInt64 = clients.random.chance(300) ? 10_000 : 1_000_000
            schedule(.cancel(id), in: clients.random.draw(1...longest))
        }
        return call
    }

    func handleResponse(
        _ request: RequestID, _ result: Result<[UInt8], RequestFailure>, by member: Member
    ) {
        if let callback = member.process?.callbacks.removeValue(forKey: request) {
            return callback(result)
        }
        if clients.operatorRequests.contains(request) {
            clients.membershipRequests[request] = nil
            return guarded { () throws(Violation) in
                try checkPurge(request, result)
                try checkExtensionRead(request, result)
                try checkForbiddenRequest(request, result)
                try checkBackup(request, result, at: member)
            }
        }
        if recovery?.isProbe(request) ?? false {
            recovery?.recordResponse(request, result, rejections: expectedRejections, now: now)
            return
        }
        guard let call = clients.requests.removeValue(forKey: request) else { return }
        clients.sessions[call.session].requestID = nil
        clients.oracle.ended(call, now: now)
        guarded { () throws(Violation) in
            switch result {
            case .success(let message):
                log("client \(call.session) receives from n\(member.id): ok (request \(call.id))")
                try checkProgress(of: call, nil)
                try clients.oracle.succeeded(call, message)
                clients.history.succeeded(call, message, now: now)
                if call.isWrite, scenario.work.seeksDeposed { schedule(.deposedSought, in: 0) }
            case .failure(let failure):
                log(
                    """
                    client \(call.session) receives from n\(member.id): \(failure.error.message) \
                    (request \(call.id))
                    """)
                try checkProgress(of: call, failure.error)
                try checkFailover(of: call, failure.error, at: member)
                try clients.oracle.failed(call, failure)
                clients.history.failed(call, failure)
            }
        }
    }

    func sessionGivesUp(_ id: SimulatedRequestID) {
        guard let request = clients.requests[id] else { return }
        let member = members[request.member]
        if phase != .faults, healed.contains(request.member), let start = recovery?.start,
            request.invokedAt > start, member.boot == request.boot
        {
            // `scheduleStep` pauses between the steps of a large response, which can take seconds.
            if member.process?.rangeBytes[id] != nil,
                Exemption.timeForLargeResponse.applies(
                    if: now < request.invokedAt + 2 * clientTimeoutMicroseconds)
            {
                return schedule(.giveUp(id), in: clientTimeoutMicroseconds)
            }
            report("RequestCompletion", "\(request.summary) got no response from n\(member.id)")
            return
        }
        cancel(id)
    }

    func cancel(_ id: SimulatedRequestID) {
        guard let request = clients.requests.removeValue(forKey: id) else { return }
        let member: Member = members[request.member]
        log("client \(request.session) cancels request \(id)")
        if request.isWrite { member.process?.cancelledWrites.insert(id) }
        clients.sessions[request.session].requestID = nil
        clients.oracle.ended(request, now: now)
        clients.oracle.abandoned(request)
        clients.history.abandoned(request)
        if member.boot == request.boot { member.process?.endRange(id) }
        deliver(.cancelled(id), to: member)
    }
}
