import ByteCoding
import DurableLog
import KVCore
import RaftCore
import Replica

/// Carries out what a member wants done.
extension World {
    func carryOut(_ effect: ReplicaEffect, of member: Member) {
        switch effect {
        case .respond(let answers):
            for answer in answers {
                noteInTrace(answer.message)
                checkMemoryBudget(serving: answer.request, answer.message, at: member)
                answered(answer.request, .success(answer.message), by: member)
            }
        case .readRange(let request, let range, let view):
            checkMemoryBudget(serving: request, nil, at: member)
            beginRange(request, range, view, of: member)
        case .fail(let request, let failure):
            noteInTrace(request)
            answered(request, .failure(failure), by: member)
        case .sendPeer(let peer, let frame): send(frame, from: member, to: Int(peer) - 1)
        case .peerFault(let peer, let fault):
            guarded { () throws(Violation) in
                throw Violation(
                    "NoFalseAlarms", "\(member.id) blames \(peer), which is honest: \(fault.reason)"
                )
            }
        case .disk(let operation): enqueue(operation, of: member)
        case .watchResponse(let stream, let message):
            noteInTrace(message.bytes)
            watchReceived(stream, message.bytes, from: member)
        case .watchFailed(let stream, .corrupt) where members.contains(where: \.wasSpoiled):
            streamEnded(stream)
        case .watchFailed(let stream, .tooManyRequests) where dueRefusals.contains(.tooManyRequests):
            streamEnded(stream)
        case .watchFailed(let stream, let error):
            guarded { () throws(Violation) in
                throw Violation("NoFalseAlarms", "watch stream \(stream) failed: \(error)")
            }
        case .doubtChanged(let reason): doubtChanged(reason, of: member)
        case .writeSnapshot(let job):
            tell("n\(member.id) begins a snapshot at \(job.base.index)")
            member.snapshotJob = job
            schedule(
                .snapshot(member: member.position, boot: member.boot),
                in: random.draw(scenario.disk.snapshotMicroseconds))
        case .runStoreJob(let job):
            // Now and then it outlasts an election.
            let longest: UInt64 = rangeRandom.chance(10) ? 1_500_000 : 3_000
            // The membership changes while apply lags.
            if longest > 3_000, scenario.machine.membershipEveryMicroseconds > 0,
                member === leadingMember
            {
                schedule(.membershipChange, in: rangeRandom.draw(0...100_000))
            }
            schedule(
                .storeJob(member: member.position, boot: member.boot, job),
                in: rangeRandom.draw(10...(phase == .faults ? longest : 3_000)))
        case .sendSnapshot(let peer, let file, let term):
            springAmbushes(at: .sendsSnapshot, on: member)
            let weather =
                phase == .faults ? scenario.network : Scenario.NetworkWeather()
            schedule(
                .transfer(
                    from: member.position, boot: member.boot, to: Int(peer) - 1, file: file,
                    term: term), in: random.draw(weather.snapshotMicroseconds))
        case .peerTooOld(let peer):
            tell("n\(member.id) says that n\(peer) needs a newer program")
            if phase == .faults { upgrade(members[Int(peer) - 1]) }
        case .leaderChanged(let leader, let term):
            if leader == member.id { newestLeadership = now }
            preferredTransfers.observeLeader(leader, at: member.id, now: now)
            if heldFrames[member.position] != nil, faults.random.chance(500) {
                releaseFrames(to: member.position)
            }
            let name =
                leader == member.id ? "leads" : leader.map { "follows n\($0)" } ?? "has no leader"
            tell("n\(member.id) \(name) in term \(term)")
        case .transferringToPreferred(let target): checkTransfer(from: member, to: target)
        case .membersChanged, .audit: break
        case .checkAgain(let request): schedule(.resubmit(request, member: member.position), in: 0)
        case .validate(let request):
            guard let validated = member.validator.validate(request) else {
                return answered(
                    request.id, .failure(RequestFailure(SimulatedValidator.rejection)), by: member)
            }
            schedule(.resubmit(validated, member: member.position), in: rangeRandom.draw(0...3_000))
        case .diskStalled(let isStalled):
            tell("n\(member.id)'s disk \(isStalled ? "is stalled" : "works again")")
        case .compacting(let compaction):
            tell("n\(member.id) compacts to \(compaction.revision), for \(compaction.reason)")
        case .roomChanged(let shortage):
            preferredTransfers.observeDisk(of: member.id, isFull: shortage != nil, now: now)
            tell("n\(member.id) \(shortage == nil ? "has room for its log again" : "has no room")")
        case .stop(let failure): stopped(member, failure)
        }
    }

    private func stopped(_ member: Member, _ failure: ReplicaFailure) {
        tell("n\(member.id) stops: \(failure)")
        switch failure {
        case .log(.disk(let error)):
            guarded { () throws(Violation) in
                guard error.kind != .noSpace || member.disk.isFull else {
                    throw Violation("FullDisk", "a full disk ended \(member.id): \(error)")
                }
            }
            // As planted. The process ends, its machine goes on; somebody starts it again.
            // By then somebody has made room on its disk.
            crash(member, losesPower: false)
            member.disk.isFull = false
            let delay = random.draw(UInt64(50_000)...3_000_000)
            schedule(.start(member: member.position), in: delay)
        case .log(let error):
            crash(member, losesPower: false)
            member.condition = .halted("\(error)")
            guard !member.isDamaged else { return }
            guarded { () throws(Violation) in
                throw Violation("NoFalseAlarms", "\(member.id) found damage in its log: \(error)")
            }
        case .unreadableEntry where member.rulesVersion < ClusterRules.newestVersion:
            // It went back while nobody had noticed, and the others went on.
            upgrade(member)
        case .outdatedDirectory where member.isOutdated:
            crash(member, losesPower: false)
            member.condition = .halted("\(failure)")
        case .diverged, .outdatedDirectory, .unreadableEntry:
            guarded { () throws(Violation) in
                throw Violation("NoFalseAlarms", "\(member.id) stopped: \(failure)")
            }
        }
    }

    // MARK: - Links

    private func send(_ frame: [UInt8], from member: Member, to receiver: Int) {
        guard let connection = network.connection(member.position, receiver),
            member.introductions[receiver] == connection
        else { return }
        checkOutdated(member, sending: frame, to: receiver)
        noteInTrace(frame)
        // Consensus frames have tags below those of the replica's own.
        let isConsensus = frame[0] < 32
        if Self.promises.contains(frame[0]) { observe(frame, from: member, to: receiver) }
        if frame[0] == Self.orderToTakeOver, let delay = delayOfOrder(from: member, to: receiver) {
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
        for arrival in arrivals {
            queue.schedule(
                .frame(
                    from: member.position, to: receiver, connection: connection, bytes: frame),
                at: arrival)
        }
    }

    /// Answers of followers: to appends, votes, heartbeats and questions for the commit index.
    private static let answers: [UInt8] = [4, 6, 8, 11]

    /// Keeps an answer back until its receiver's place has changed, or for long.
    private func isHeldBack(
        _ frame: [UInt8], from member: Member, to receiver: Int, connection: UInt64
    ) -> Bool {
        guard scenario.network.heldPermille > 0, phase == .faults,
            Self.answers.contains(frame[0]), faults.random.chance(scenario.network.heldPermille)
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

    /// Kinds of frame that bind whoever sends them: votes asked for and given, answers to a leader,
    /// orders to take over. Only these are looked into.
    private static let promises: [UInt8] = [3, 4, 6, 8, 9]

    /// Answers to appends and heartbeats; the term stands behind the kind.
    private static let signsOfLife: [UInt8] = [6, 8]

    private static let orderToTakeOver: UInt8 = 9

    private func observe(_ frame: [UInt8], from member: Member, to receiver: Int) {
        guard
            let decoded = try? PeerCodec.decode(
                frame, from: member.id, to: MemberID(receiver + 1)),
            case .raft(let message, _) = decoded
        else {
            guarded { () throws(Violation) in
                throw Violation("NoFalseAlarms", "\(member.id) sent a frame nobody can read")
            }
            return
        }
        observe(message)
    }

    func arrived(_ bytes: [UInt8], from: Int, to: Int, connection: UInt64, _ event: Event) {
        let member = members[to]
        guard member.isRunning else { return }
        if isPutOff(event, member) { return }
        if network.connection(from, to) != connection {
            // The past of a link may come up again where links are no connections.
            guard bytes[0] < 32, !network.weather.keepsOrder, phase == .faults else { return }
        }
        tell("n\(from + 1) → n\(to + 1): \(describe(bytes, from: from, to: to))")
        if Self.signsOfLife.contains(bytes[0]) {
            leadersHearAQuorum.answered(
                member.id, by: MemberID(from + 1), term: bytes.integer(at: 1), now: now)
        }
        introduce(from, to: member)
        deliver(.peerFrame(MemberID(from + 1), bytes), to: member)
    }

    /// Opens the connection between two members, if it can be.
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

    /// Breaks a connection; both sides notice, and try again after a while.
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

    func linkNews(_ news: LinkNews, _ position: Int, boot: UInt64, _ event: Event) {
        let member = members[position]
        guard member.isRunning, member.boot == boot else { return }
        if isPutOff(event, member) { return }
        switch news {
        case .connected(let peer):
            guard network.connection(position, peer) != nil else { return }
            introduce(peer, to: member)
            deliver(
                .peerProfile(MemberID(peer + 1), settings(of: members[peer]).profile), to: member)
            deliver(.peerConnected(MemberID(peer + 1)), to: member)
        case .disconnected(let peer):
            guard network.connection(position, peer) == nil else { return }
            deliver(.peerDisconnected(MemberID(peer + 1)), to: member)
        case .processGone(let peer):
            guard network.connection(position, peer) == nil, !members[peer].isRunning else {
                return
            }
            deliver(.peerProcessGone(MemberID(peer + 1)), to: member)
        }
    }
}
