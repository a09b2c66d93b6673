import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// The events of a run, and their dispatch to members, clients and faults.
extension SimulationRun {
    enum Event {
        case timer(member: Int, boot: UInt64)
        case frame(from: Int, to: Int, connection: UInt64, bytes: [UInt8])
        case link(member: Int, boot: UInt64, LinkEvent)
        case reconnect(Int, Int)
        case reset(Int, Int)
        case cut(from: Int, to: Int, duration: Microseconds)
        case disk(member: Int, boot: UInt64, lane: Int)
        case snapshot(member: Int, boot: UInt64)
        case storeJob(member: Int, boot: UInt64, StoreJob)
        case range(member: Int, boot: UInt64, RequestID)
        case transferBegins(SnapshotTransfer)
        case transferEnds(SnapshotTransfer)
        case session(Int)
        case giveUp(SimulatedRequestID)
        case cancel(SimulatedRequestID)
        case watcher(Int)
        case lockClient(Int)
        /// Work of the server's shell, on the event loop of one process.
        case task(member: Int, boot: UInt64, () -> Void)
        /// Delivers the frames that were held back for a member.
        case release(to: Int)
        case fault(FaultKind)
        case targetedFault(TargetedFault.Action, member: Int, boot: UInt64)
        case burst(at: Int)
        case deposedSought
        case membershipChange
        case healLink(from: Int, to: Int)
        case diskSpaceFreed(member: Int)
        case resync(member: Int)
        case start(member: Int)
        case resume(Int)
        case probe(Int)
        case installer
        case pressureEnds(member: Int, boot: UInt64, client: ClientID?)
        /// A write is submitted again, after its validation or a change of its rule.
        case resubmit(ClientRequest, member: Int)
    }
    enum LinkEvent {
        case connected(to: Int)
        case disconnected(from: Int)
        case processGone(Int)
    }

    func handle(_ event: Event) {
        switch event {
        case .timer(let position, let boot): timerFired(members[position], boot: boot, event)
        case .frame(let from, let to, let connection, let bytes):
            arrived(bytes, from: from, to: to, connection: connection, event)
        case .link(let position, let boot, let news): linkChanged(news, position, boot: boot, event)
        case .reconnect(let a, let b): connect(a, b)
        case .cut(let from, let to, let duration):
            if phase == .faults { cut([from], from: [to], bothWays: false, for: duration) }
        case .reset(let a, let b): if phase == .faults { reset(a, b) }
        case .disk(let position, let boot, let lane):
            diskFinished(members[position], boot: boot, lane: lane, event)
        case .snapshot(let position, let boot):
            snapshotFinished(members[position], boot: boot, event)
        case .storeJob(let position, let boot, let job):
            let member = members[position]
            guard member.boot == boot, member.isRunning, !deferIfPaused(event, member) else {
                return
            }
            guard let finished = job.run(), let process = member.process else { return }
            let applied: LogIndex = process.replica.appliedIndex
            deliver(finished, to: member)
            // A snapshot and another fork have overtaken this one; `StateAgreement` has checked that.
            if process.replica.appliedIndex == applied, process.replica.isApplyingInBackground {
                Check.overtakenFork.decided()
            }
        case .range(let position, let boot, let request):
            continueRange(request, members[position], boot: boot, event)
        case .transferBegins(let transfer): begin(transfer)
        case .transferEnds(let transfer): end(transfer, event)
        case .session(let session): sessionActs(session)
        case .giveUp(let call): sessionGivesUp(call)
        case .cancel(let call): if phase == .faults { cancel(call) }
        case .watcher(let watcher): watcherActs(watcher)
        case .lockClient(let client): lockClients[client].act()
        case .task(let position, let boot, let task):
            let member: Member = members[position]
            if member.boot == boot, member.isRunning, !deferIfPaused(event, member) { task() }
        case .release(let position): releaseFrames(to: position)
        case .fault(let kind): inject(kind)
        case .targetedFault(let action, let position, let boot):
            if members[position].boot == boot { perform(action, on: members[position]) }
        case .burst(let position): sendBurst(members[position], share: 1)
        case .deposedSought: seekDeposed()
        case .membershipChange: if phase == .faults { changeMembership() }
        case .installer: installerActs()
        case .resubmit(let request, let position):
            if clients.requests[request.id] != nil {
                deliver(.requests([request]), to: members[position])
            }
        case .pressureEnds(let position, let boot, let client):
            if members[position].boot == boot { relieve(members[position], client: client) }
        case .healLink(let from, let to): healLink(from: from, to: to)
        case .diskSpaceFreed(let position): freeDiskSpace(members[position])
        case .resync(let position): resyncIfAlarmed(members[position])
        case .start(let position): restart(members[position])
        case .resume(let position): resume(members[position])
        case .probe(let position): probe(members[position])
        }
    }

    /// Defers an event until a paused process resumes. Returns whether the event was deferred.
    func deferIfPaused(_ event: Event, _ member: Member) -> Bool {
        guard member.pausedUntil > now else { return false }
        member.deferredEvents.append(event)
        return true
    }

    func pause(_ member: Member, until end: Microseconds) {
        withdrawCopies()
        member.pausedUntil = max(member.pausedUntil, end)
        if end < .max { queue.schedule(.resume(member.position), at: end) }
    }

    /// Ends a pause and delivers all deferred events at once.
    private func resume(_ member: Member) {
        guard member.pausedUntil <= now else { return }
        let waiting = member.deferredEvents
        member.deferredEvents.removeAll()
        for event in waiting { queue.schedule(event, at: now) }
    }

    // MARK: - Event delivery

    func deliver(_ event: consuming ReplicaEvent, to member: Member) {
        guard let process = member.process, violation == nil else { return }
        var effects: [ReplicaEffect] = []
        if scenario.work.hasRules, case .requests = event {
            member.validator.load(process.replica.storedValidationRules())
        }
        let isTimer = if case .timer = event { true } else { false }
        let lastIndex: LogIndex = process.replica.lastIndex
        member.configurationBeforeEvent = process.replica.configuration
        process.replica.handle(event, now: member.clock.local(at: now), into: &effects)
        member.highestApplied = max(member.highestApplied, process.replica.appliedIndex)
        if !Exemption.invariantsOfStaleDirectory.applies(if: member.hasStaleDirectory) {
            observe(process.replica, isSpoiled: member.isCorrupt)
        }
        if !process.cancelledWrites.isEmpty, process.replica.isLeader {
            for index in lastIndex..<process.replica.lastIndex {
                checkNotCancelled(process.replica.entry(at: index + 1) ?? [], sentBy: member)
            }
        }
        if isTimer {
            guarded { () throws(Violation) in
                try leaderStepDown.observeTimer(of: process.replica, now: now)
            }
        }
        injectTargetedFaults(on: member)
        for effect in effects where member.process === process {
            execute(effect, of: member)
        }
        guard member.process === process else { return }
        if isTimer { checkShedding(of: member) }
        if phase != .faults, process.replica.isLeader { noteHealedLeader() }
        let deadline = member.clock.time(ofLocal: process.replica.nextDeadline)
        if deadline < member.wakesAt {
            member.wakesAt = max(now, deadline)
            queue.schedule(
                .timer(member: member.position, boot: member.boot), at: member.wakesAt)
        }
    }

    private func timerFired(_ member: Member, boot: UInt64, _ event: Event) {
        guard member.boot == boot, let process = member.process, member.wakesAt <= now else {
            return
        }
        if deferIfPaused(event, member) { return }
        member.wakesAt = .max
        if member.clock.local(at: now) >= process.replica.nextDeadline {
            deliver(.timer, to: member)
        } else {
            let deadline = member.clock.time(ofLocal: process.replica.nextDeadline)
            guard deadline < .max else { return }
            member.wakesAt = deadline
            queue.schedule(.timer(member: member.position, boot: boot), at: deadline)
        }
    }
}
