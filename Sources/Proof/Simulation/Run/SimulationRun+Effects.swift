import EtcdWire
import KVCore
import MartletByteCoding
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// Executes the effects of replicas.
extension SimulationRun {
    func execute(_ effect: ReplicaEffect, of member: Member) {
        switch effect {
        case .respond(let responses):
            for response in responses {
                noteInTrace(response.message)
                checkMemoryBudget(serving: response.request, response.message, at: member)
                handleResponse(response.request, .success(response.message), by: member)
            }
        case .readRange(let request, let range, let view)
        where member.process?.callbacks[request] != nil:
            let result = Result { () throws(EtcdError) in try range.encodeAll(on: view) }
            handleResponse(request, result.mapError { RequestFailure($0) }, by: member)
        case .readRange(let request, let range, let view):
            checkMemoryBudget(serving: request, nil, at: member)
            beginRange(request, range, view, of: member)
        case .fail(let request, let failure):
            noteInTrace(request)
            handleResponse(request, .failure(failure), by: member)
        case .sendPeer(let peer, let frame):
            checkStaleness(of: frame, sentBy: member)
            checkPlacement(in: frame, sentBy: member)
            send(frame, from: member, to: Int(peer) - 1)
        case .peerFault(let peer, let fault):
            report(
                "NoFalseAlarms",
                "\(member.id) reports a false protocol violation by \(peer): \(fault.reason)")
        case .disk(let operation): enqueue(operation, of: member)
        case .watchResponse(let stream, let message):
            noteInTrace(message.bytes)
            if WatchResponse.hasEventsOrCancellation(message.head) { watchEventCount += 1 }
            watchReceived(stream, message.bytes, from: member)
            if let callback = member.process?.watchCallbacks[stream],
                WatchResponse.hasEventsOrCancellation(message.head)
            {
                callback(nil)
            }
        case .watchFailed(let stream, let error)
        where member.process?.watchCallbacks[stream] != nil:
            member.process?.watchCallbacks[stream]?(RequestFailure(error))
        case .watchFailed(let stream, .corrupt)
        where Exemption.watchEndedByAlarm.applies(if: members.contains(where: \.wasCorrupt)):
            streamEnded(stream)
        case .watchFailed(let stream, .tooManyRequests)
        where Exemption.watchEndedByOverload.applies(
            if: expectedRejections.contains(.tooManyRequests)):
            streamEnded(stream)
        case .watchFailed(let stream, .memberBehind), .watchFailed(let stream, .stopped):
            streamEnded(stream)
        case .watchFailed(let stream, let error):
            report("NoFalseAlarms", "watch stream \(stream) failed: \(error)")
        case .corruptionAlarmChanged(let reason): corruptionAlarmChanged(reason, of: member)
        case .writeSnapshot(let job):
            log("n\(member.id) starts a snapshot at \(job.base.index)")
            member.snapshotJob = job
            schedule(
                .snapshot(member: member.position, boot: member.boot),
                in: random.draw(scenario.disk.snapshotMicroseconds))
        case .runStoreJob(let job): start(job, of: member)
        case .sendSnapshot(let peer, let file, let term):
            injectTargetedFaults(at: .sendsSnapshot, on: member)
            sendSnapshot(file, term: term, from: member, to: members[Int(peer) - 1])
        case .cancelSnapshot(let peer): member.process?.transfers[peer] = nil
        case .repairing(let error): repairs(error, of: member)
        case .repaired: log("n\(member.id) has repaired its directory")
        case .peerTooOld(let peer):
            log("n\(member.id) reports that n\(peer) needs an upgrade")
            if phase == .faults { upgrade(members[Int(peer) - 1]) }
        case .leaderChanged(let leader, let term):
            if leader == member.id { newestLeadership = now }
            preferredTransfers.observeLeader(leader, at: member.id, now: now)
            if heldFrames[member.position] != nil, faults.random.chance(500) {
                releaseFrames(to: member.position)
            }
            let name =
                leader == member.id ? "leads" : leader.map { "follows n\($0)" } ?? "has no leader"
            log("n\(member.id) \(name) in term \(term)")
        case .transferringToPreferred(let target): checkTransfer(from: member, to: target)
        case .membersChanged, .audit: break
        case .revalidate(let request): schedule(.resubmit(request, member: member.position), in: 0)
        case .validate(let request):
            guard let validated = member.validator.validate(request) else {
                return handleResponse(
                    request.id, .failure(RequestFailure(SimulatedValidator.rejection)), by: member)
            }
            schedule(.resubmit(validated, member: member.position), in: rangeRandom.draw(0...3_000))
        case .diskStalled(let isStalled):
            log("n\(member.id)'s disk \(isStalled ? "is stalled" : "works again")")
        case .behindChanged(let reason): log("n\(member.id): \(reason ?? "no longer behind")")
        case .compacting(let compaction):
            log("n\(member.id) compacts to \(compaction.revision), for \(compaction.reason)")
        case .diskSpaceChanged(let shortage):
            preferredTransfers.observeDisk(of: member.id, isFull: shortage != nil, now: now)
            log(
                "n\(member.id) \(shortage == nil ? "has disk space again" : "is out of disk space")"
            )
        case .stop(let failure): stopped(member, failure)
        }
    }

    /// Occasionally a job outlasts an election, membership changes or a snapshot transfer.
    private func start(_ job: StoreJob, of member: Member) {
        let isSlowMember: Bool = member.position == scenario.machine.slowApplyMember
        var longest: Microseconds = 3_000
        if phase == .faults, rangeRandom.chance(isSlowMember ? 700 : 10) {
            longest += min(isSlowMember ? 6_000_000 : 1_500_000, scenario.faultMicroseconds - now)
            slowJobsEnd = max(slowJobsEnd, now + longest)
            if member === leadingMember, scenario.machine.membershipEveryMicroseconds > 0 {
                for step in UInt64(0)...2 {
                    schedule(.membershipChange, in: step * 200_000 + rangeRandom.draw(0...100_000))
                }
            } else if isSlowMember, let leader = leadingMember, leader !== member,
                member.process?.replica.isApplyingInBackground == true
            {
                schedule(.cut(from: leader.position, to: member.position, duration: 700_000), in: 0)
                schedule(.burst(at: leader.position), in: 1)
            }
        }
        schedule(
            .storeJob(member: member.position, boot: member.boot, job),
            in: rangeRandom.draw(10...longest))
    }

    private func stopped(_ member: Member, _ failure: ReplicaFailure) {
        log("n\(member.id) stops: \(failure)")
        switch failure {
        case .log(.disk(let error)):
            guarded { () throws(Violation) in
                guard error.kind != .noSpace || member.disk.isFull else {
                    throw Violation("FullDisk", "a full disk stopped \(member.id): \(error)")
                }
            }
            // This was an injected fault. Only the process ends; it is restarted after disk space
            // has been freed.
            crash(member, losesPower: false)
            member.disk.isFull = false
            let delay = random.draw(UInt64(50_000)...3_000_000)
            schedule(.start(member: member.position), in: delay)
        case .log(let error):
            crash(member, losesPower: false)
            member.condition = .halted("\(error)")
            guard !member.isDamaged else { return }
            report("NoFalseAlarms", "\(member.id) reported false corruption in its log: \(error)")
        case .unreadableEntry where member.clusterVersion < ClusterVersionRecord.newestVersion:
            // The member was downgraded unnoticed, and the cluster version has risen since.
            upgrade(member)
        case .staleDirectory where member.hasStaleDirectory:
            Check.staleDirectoryExclusion.decided()
            crash(member, losesPower: false)
            member.condition = .halted("\(failure)")
        case .diverged, .staleDirectory, .unreadableEntry:
            report("NoFalseAlarms", "\(member.id) stopped: \(failure)")
        }
    }

    // MARK: - Links

    private func send(_ frame: [UInt8], from member: Member, to receiver: Int) {
        guard let connection = network.connection(member.position, receiver),
            member.introductions[receiver] == connection
        else { return }
        checkOutdated(member, sending: frame, to: receiver)
        noteInTrace(frame)
        // Raft frames have lower tags than the replica's own frames.
        let isConsensus = frame[0] < 32
        if Self.bindingTags.contains(frame[0]) { observe(frame, from: member, to: receiver) }
        if frame[0] == Self.timeoutNowTag, let delay = delayOfTimeoutNow(from: member, to: receiver)
        {
            queue.schedule(
                .frame(
                    from: member.position, to: receiver, connection: connection, bytes: frame),
                at: now + delay)
            return
        }
        if isHeldBack(frame, from: member, to: receiver, connection: connection) { return }
        let arrivals = network.arrivals(
            from: member.position, to: receiver, kind: frame[0], isConsensus: isConsensus,
            now: now)
        if arrivals.isEmpty, frame[0] == Self.forwardTag { member.process?.lastLostForward = now }
        if arrivals.isEmpty, Self.rejectionTags.contains(frame[0]) {
            members[receiver].process?.lastLostForward = now
        }
        for arrival in arrivals {
            queue.schedule(
                .frame(
                    from: member.position, to: receiver, connection: connection, bytes: frame),
                at: arrival)
        }
    }

    /// The tags of responses to appends, vote requests, heartbeats and read index requests.
    private static let responseTags: [UInt8] = [4, 6, 8, 11]

    /// Randomly holds a response back until its receiver sees a leader change or a long timeout
    /// passes. Returns whether it did.
    private func isHeldBack(
        _ frame: [UInt8], from member: Member, to receiver: Int, connection: UInt64
    ) -> Bool {
        guard scenario.network.heldPermille > 0, phase == .faults,
            Self.responseTags.contains(frame[0]),
            faults.random.chance(scenario.network.heldPermille)
        else { return false }
        if heldFrames[receiver] == nil {
            let timeout = scenario.settings.raft.electionTimeoutMicroseconds
            schedule(.release(to: receiver), in: faults.random.draw(timeout...12 * timeout))
        }
        heldFrames[receiver, default: []].append(
            .frame(from: member.position, to: receiver, connection: connection, bytes: frame))
        return true
    }

    func releaseFrames(to receiver: Int) {
        for frame in heldFrames.removeValue(forKey: receiver) ?? [] {
            schedule(frame, in: network.delay())
        }
    }

    /// The tags of frames that commit their sender: vote requests, votes, responses to a leader,
    /// `timeoutNow` and read indexes. The checks decode only these.
    private static let bindingTags: [UInt8] = [3, 4, 6, 8, 9, 10, 11]

    /// The tags of responses to appends and heartbeats. The term follows the tag.
    private static let contactTags: [UInt8] = [6, 8]

    private static let heartbeatTag: UInt8 = 7
    static let timeoutNowTag: UInt8 = 9
    static let forwardTag: UInt8 = 32
    private static let rejectionTags: [UInt8] = [33, 38]
    static let majorityAppliedTag: UInt8 = 44

    private func observe(_ frame: [UInt8], from member: Member, to receiver: Int) {
        guard
            let decoded = try? PeerCodec.decode(
                frame, from: member.id, to: MemberID(receiver + 1)),
            case .raft(let message, _) = decoded
        else {
            report("NoFalseAlarms", "\(member.id) sent an undecodable frame")
            return
        }
        checkSilence(of: member, sending: message)
        observe(message)
    }

    func arrived(_ bytes: [UInt8], from: Int, to: Int, connection: UInt64, _ event: Event) {
        let member = members[to]
        guard member.isRunning else { return }
        if deferIfPaused(event, member) { return }
        if network.connection(from, to) != connection {
            // On an unordered network, Raft frames from an old connection may still arrive.
            guard bytes[0] < 32, !network.profile.keepsOrder, phase == .faults else { return }
        }
        log("n\(from + 1) → n\(to + 1): \(describe(bytes, from: from, to: to))")
        if Self.contactTags.contains(bytes[0]) {
            leaderStepDown.recordResponse(
                member.id, by: MemberID(from + 1), term: bytes.integer(at: 1), now: now)
        }
        introduce(from, to: member)
        if bytes[0] == Self.heartbeatTag {
            member.process?.heartbeat = (
                bytes.integer(at: 1), connection, member.clock.local(at: now)
            )
        }
        if bytes[0] == Self.majorityAppliedTag {
            recordMajorityApplied(member, bytes.integer(at: 1), by: from)
        }
        deliver(.peerFrame(MemberID(from + 1), bytes), to: member)
    }

    /// Connects two members if both are running and can reach each other.
    func connect(_ a: Int, _ b: Int) {
        guard members[a].isRunning, members[b].isRunning, network.canConnect(a, b),
            network.connection(a, b) == nil
        else { return }
        network.connect(a, b)
        for (member, peer) in [(members[a], b), (members[b], a)] {
            schedule(
                .link(member: member.position, boot: member.boot, .connected(to: peer)),
                in: network.delay())
        }
    }

    /// Resets a connection. Both sides notice and reconnect after a delay.
    func reset(_ a: Int, _ b: Int) {
        withdrawCopies()
        guard network.disconnect(a, b) else { return }
        for (member, peer) in [(members[a], b), (members[b], a)] where member.isRunning {
            schedule(
                .link(member: member.position, boot: member.boot, .disconnected(from: peer)),
                in: network.delay())
        }
        schedule(.reconnect(a, b), in: random.draw(UInt64(60_000)...500_000))
    }

    func linkChanged(_ news: LinkEvent, _ position: Int, boot: UInt64, _ event: Event) {
        let member = members[position]
        guard member.isRunning, member.boot == boot else { return }
        if deferIfPaused(event, member) { return }
        switch news {
        case .connected(let peer):
            guard network.connection(position, peer) != nil else { return }
            introduce(peer, to: member)
            let profile: PeerProfile = settings(of: members[peer]).profile
            deliver(.peerProfile(MemberID(peer + 1), profile), to: member)
            // A new link to the leader frees the windows of lost writes.
            if member.process?.replica.leader == members[peer].id {
                member.process?.lastLostForward = nil
            }
            member.process?.uncheckedPeers.remove(members[peer].id)
            deliver(.peerConnected(MemberID(peer + 1)), to: member)
        case .disconnected(let peer):
            guard network.connection(position, peer) == nil else { return }
            deliver(.peerDisconnected(MemberID(peer + 1)), to: member)
        case .processGone(let peer):
            guard network.connection(position, peer) == nil, !members[peer].isRunning else {
                return
            }
            member.process?.uncheckedPeers.remove(members[peer].id)
            deliver(.peerProcessGone(MemberID(peer + 1)), to: member)
        }
    }
}
