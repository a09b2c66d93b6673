import DurableLog
import EtcdWire
import KVCore
import Logging
import NIOCore
import RaftCore
import Replica
import ServiceProcess

/// Runs a replica on an event loop: gives it time, carries out its effects.
///
/// Everything here happens on that loop. `@unchecked Sendable`: other threads hold a reference only
/// to hop onto the loop with it; each entry point checks that it is there.
final class ReplicaLoop: @unchecked Sendable {
    /// Who is told what concerns no single call.
    struct Outlets {
        var leaderChanged: (MemberID?) -> Void
        /// Everything of this turn has been handed out: send it.
        var turnEnded: () -> Void
    }

    /// A call that is under way.
    private struct Call {
        let caller: any ReplicaCaller
        let tag: UInt64
        let timeoutMicroseconds: Microseconds?
        /// The message, or its beginning.
        let request: [UInt8]
        let principal: Principal?
        /// Who is charged for it, and how much; nil for the server's own requests.
        let account: ClientAccount?
        let cost: Int

        func past(_ wait: Answer.Wait = .none) -> CallPast {
            CallPast(request: request, principal: principal, wait: wait)
        }
    }

    /// Of a larger message only `keptRequestBytes` stay until the answer.
    private static let wholeRequestBytes = 4 << 10
    private static let keptRequestBytes = 512

    let loop: EventLoop
    @exclusivity(unchecked) private var replica: Replica
    private let peers: PeerNetwork
    private let logWriter: LogWriter
    /// Prepares segments, reads entries back and pieces of snapshots: short work that the log may wait
    /// for.
    private let backgroundDisk: DiskThread
    /// Writes, loads and removes snapshots: long work that nothing else may stand behind.
    private let snapshotDisk: DiskThread
    private let audit: AuditLog?
    /// Applies large entries, frees replaced stores and reads long queues; started by the first job.
    private lazy var storeThread: WorkThread<Void> = WorkThread(makeState: {})
    private let logger: Logger
    private let stop: (ReplicaFailure) -> Void
    var outlets: Outlets?

    @exclusivity(unchecked) private var requests: [ClientRequest] = []
    @exclusivity(unchecked) private var events: [ReplicaEvent] = []
    /// The array that `events` changes places with while its events are handled.
    @exclusivity(unchecked) private var spareEvents: [ReplicaEvent] = []
    @exclusivity(unchecked) private var isTurnScheduled = false
    @exclusivity(unchecked) private var effects: [ReplicaEffect] = []
    /// The array that `effects` changes places with while its effects are carried out.
    @exclusivity(unchecked) private var spareEffects: [ReplicaEffect] = []
    /// Those of this turn.
    @exclusivity(unchecked) private var diskOperations: [DiskOperation] = []
    /// Whether a call was cancelled since the last turn.
    @exclusivity(unchecked) private var hasCancellations: Bool = false
    private var knownLeader: MemberID?
    /// What clients called; whoever serves them counts.
    let callCounts = CallCounts()
    /// How often there was a leader that wasn't known before.
    private(set) var leaderChangeCount: UInt64 = 0
    /// Whether the last snapshot found no room: the tries that follow aren't told one by one.
    private var hasNoRoomForSnapshots = false
    @exclusivity(unchecked) private var entryTimes = EntryTimes()
    private var lag: ReplicationLag = ReplicationLag()
    private var nextLagSample: Microseconds = 0
    private static let lagSampleMicroseconds: Microseconds = 50_000
    private let valueDesk: ValueDesk
    @exclusivity(unchecked) private var reservedKeysState: ReservedKeysState?
    @exclusivity(unchecked) private var timer: (deadline: Microseconds, task: Scheduled<Void>)?
    private let started = NIODeadline.now()
    @exclusivity(unchecked) private var calls = NumberedRing<Call>(firstNumber: 1)
    private var watchers: [WatchStreamID: any ReplicaWatcher] = [:]
    private var nextWatchStreamID: WatchStreamID = 1
    /// Between two of these the clock on the wall is taken to go like this process's own.
    @exclusivity(unchecked) private var nextLookAtWall: Microseconds = 0
    private static let wallLookMicroseconds: Microseconds = 1_000_000

    init(
        recovered: RecoveredReplica, configuration: ServerConfiguration,
        attributes: MemberAttributes, boot: UInt64, seed: UInt64, applyRecord: ApplyRecord,
        peers: PeerNetwork,
        logWriter: LogWriter, backgroundDisk: DiskThread, snapshotDisk: DiskThread,
        audit: AuditLog?,
        loop: EventLoop, logger: Logger,
        stop: @escaping (ReplicaFailure) -> Void
    ) {
        self.loop = loop
        self.peers = peers
        self.logWriter = logWriter
        self.backgroundDisk = backgroundDisk
        self.snapshotDisk = snapshotDisk
        self.audit = audit
        self.logger = logger
        self.stop = stop
        let valueDesk = ValueDesk(loop: loop, logger: logger)
        self.valueDesk = valueDesk
        var settings = MemoryLimit.current.applied(
            to: configuration.replica, clientBytes: configuration.clientMemoryBytes, logger: logger)
        settings.maxRequestBytes = configuration.maxRequestBytes
        self.replica = Replica(
            recovered: recovered, settings: settings, attributes: attributes,
            boot: boot, seed: seed, now: 0,
            applyObserver: Replica.ApplyObserver(
                begin: { applyRecord.begin($0) }, end: { applyRecord.end() }),
            valueChecks: valueDesk.checks)
    }

    /// Microseconds since this process began to serve.
    var now: Microseconds { microseconds(at: .now()) }

    private func microseconds(at time: NIODeadline) -> Microseconds {
        Microseconds((time - started).nanoseconds / 1_000)
    }

    var status: MemberStatus { replica.status }

    /// What is on record of a member's data directory.
    func directoryRecord(of member: MemberID) -> DirectoryRecord? {
        replica.directoryRecord(of: member)
    }

    /// The data directory that a member is known with; empty if it never ran.
    func directoryID(of member: MemberID) -> [UInt8] { replica.directoryID(of: member) }

    var placement: MemberPlacement { replica.placement }

    func placement(of peer: MemberID) -> MemberPlacement? { replica.placement(of: peer) }

    /// How far each peer is behind; empty unless this member leads.
    var peerLags: [MemberID: ReplicationLag.Lag] {
        let (commitIndex, time): (LogIndex, Microseconds) = (replica.commitIndex, now)
        return Dictionary(uniqueKeysWithValues: replica.peerMatches).mapValues {
            lag.lag(match: $0, commitIndex: commitIndex, now: time)
        }
    }

    var restoreGate: RestoreGate { replica.restoreGate }

    /// See `RestoreSession.step`.
    func step(
        _ session: inout RestoreSession, _ input: RestoreSession.Input, disk: inout some Disk
    ) throws(LogError) -> RestoreRecord? {
        let mode = restoreGate.mode
        defer { if restoreGate.mode != mode { submit(.timer) } }
        let time = now
        return try session.step(input, replica: &replica, disk: &disk, now: time)
    }

    /// Users and roles, as this member knows them.
    var auth: AuthState { replica.auth }

    /// Why a caller isn't answered from what this member has; nil if they are.
    func refusal(of principal: Principal?, needsRoot: Bool) -> EtcdError? {
        replica.isAuthEnabled ? replica.refusal(of: principal, needsRoot: needsRoot) : nil
    }

    /// Why a caller may not write what a transaction does, as far as this member knows; nil if they may.
    private func refusal(of principal: Principal?, writing transaction: TxnRequest) -> EtcdError? {
        if let refusal = refusal(of: principal, needsRoot: false) { return refusal }
        return replica.allows(transaction, to: principal) ? nil : .permissionDenied
    }

    func watcherCount(on stream: WatchStreamID) -> Int { replica.watcherCount(on: stream) }

    /// The present state of the map.
    func view() -> StoreView { replica.view() }

    /// The present state, ready to be written to a file for a client.
    func snapshotJob() -> SnapshotJob { replica.snapshotJob(isForClient: true) }

    /// Runs disk work that may take long.
    func inBackground(_ work: @escaping DiskThread.Work) { snapshotDisk.submit(work) }

    // MARK: - Events

    /// Calls that are under way.
    var callCount: Int { calls.count }

    /// Calls the replica; `caller` gets the answer. All calls of one turn of the loop make one batch.
    ///
    /// - Parameters:
    ///   - origin: where the caller is, as `EntryExtras` has it. It is written down while users count, and with
    ///     changes that are kept.
    ///   - note: what else the entry says of the change.
    @discardableResult
    func call(
        _ kind: ClientRequest.Kind, _ body: [UInt8], by principal: Principal? = nil,
        account: ClientAccount? = nil, from origin: @autoclosure () -> [UInt8] = [],
        note: [UInt8] = [],
        timeoutMicroseconds: Microseconds? = nil, for caller: any ReplicaCaller, tag: UInt64 = 0
    ) -> RequestID {
        let shown =
            body.count > Self.wholeRequestBytes ? Array(body.prefix(Self.keptRequestBytes)) : body
        let cost: Int = ClientAccount.cost(ofRequestBytes: body.count)
        account?.chargeRequest(cost)
        let id = calls.append(
            Call(
                caller: caller, tag: tag, timeoutMicroseconds: timeoutMicroseconds,
                request: shown, principal: principal, account: account, cost: cost))
        let wantsOrigin = replica.isAuthEnabled || !note.isEmpty || replica.keepsPrograms
        var request = ClientRequest(
            id: id, kind: kind, body: body, principal: principal,
            extras: !wantsOrigin ? [] : note.isEmpty ? origin() : note + origin(),
            timeoutMicroseconds: timeoutMicroseconds)
        request.client = account?.id ?? 0
        submit(request)
        return id
    }

    private func submit(_ request: ClientRequest) {
        requests.append(request)
        scheduleTurn()
    }

    @inline(__always)
    private func removeCall(_ request: RequestID) -> Call? {
        guard let call = calls.remove(request) else { return nil }
        call.account?.chargeRequest(-call.cost)
        return call
    }

    private func validate(_ request: ClientRequest) {
        guard calls[request.id] != nil else { return }
        valueDesk.validate(request) { [unowned self] result in
            switch result {
            case .success(let validated): submit(validated)
            case .failure(let failure):
                carryOut(.fail(request.id, failure))
                outlets?.turnEnded()
            }
        }
    }

    /// Says which values would be refused if the caller wrote them, by the rules that this member knows.
    func checkValues(_ message: [UInt8], for call: WaitingCall) {
        do throws(EtcdError) {
            let values = try ValueCheckRequest(message)
            if let refusal = refusal(of: call.principal, writing: values.puts) { throw refusal }
            valueDesk.check(values, header: replica.status.header(), for: call)
        } catch {
            call.fail(error)
        }
    }

    /// Gives a call up whose answer nobody waits for; nil if it has been answered.
    @discardableResult
    func cancel(_ request: RequestID) -> (tag: UInt64, past: CallPast)? {
        guard let call = removeCall(request) else { return nil }
        valueDesk.cancel(request)
        hasCancellations = true
        submit(.cancelled(request))
        return (call.tag, call.past())
    }

    /// What a call's time went to; times are nanoseconds of the system's clock.
    func steps(of wait: Answer.Wait, from begin: UInt64, to end: UInt64) -> [CallStep] {
        entryTimes.steps(
            of: wait, from: begin, to: end, loopBegan: started.uptimeNanoseconds)
    }

    /// Opens a watch stream, whose events go to `watcher` until `closeWatch`.
    func openWatch(for watcher: any ReplicaWatcher) -> WatchStreamID {
        defer { nextWatchStreamID += 1 }
        watchers[nextWatchStreamID] = watcher
        return nextWatchStreamID
    }

    /// Ends a watch stream.
    func closeWatch(_ stream: WatchStreamID) {
        if watchers.removeValue(forKey: stream) != nil { submit(.watchClosed(stream)) }
    }

    /// Takes any other event; it is handled at the end of this turn of the loop.
    func submit(_ event: consuming ReplicaEvent) {
        loop.preconditionInEventLoop()
        events.append(event)
        scheduleTurn()
    }

    private func scheduleTurn() {
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        loop.execute { self.runTurn() }
    }

    private func runTurn() {
        loop.preconditionInEventLoop()
        isTurnScheduled = false
        let clock = NIODeadline.now()
        callCounts.turnBegan = clock.uptimeNanoseconds
        let time = microseconds(at: clock)
        if time >= nextLookAtWall {
            nextLookAtWall = time + Self.wallLookMicroseconds
            replica.handle(.wallClock(WallClock.now), now: time, into: &effects)
        }
        swap(&events, &spareEvents)
        for event in spareEvents { replica.handle(event, now: time, into: &effects) }
        spareEvents.removeAll(keepingCapacity: true)
        if !requests.isEmpty {
            // A cancellation has been handled above, so its request must not be queued after it.
            if hasCancellations { requests.removeAll { calls[$0.id] == nil } }
            let batch = requests
            requests.removeAll(keepingCapacity: true)
            replica.handle(.requests(batch), now: time, into: &effects)
        }
        hasCancellations = false
        if replica.reservedKeysState != reservedKeysState { readRules() }
        entryTimes.note(replica.progress, at: clock.uptimeNanoseconds)
        carryOut()
        armTimer()
    }

    /// Takes over the rules for values as they are now.
    private func readRules() {
        reservedKeysState = replica.reservedKeysState
        valueDesk.take(replica.storedRules())
    }

    private func armTimer() {
        let deadline = replica.nextDeadline
        if let timer, timer.deadline <= deadline { return }
        timer?.task.cancel()
        guard deadline < .max else {
            timer = nil
            return
        }
        let time = now
        let delay = deadline > time ? deadline - time : 0
        let task = loop.scheduleTask(in: .microseconds(Int64(delay))) { self.timerFired() }
        timer = (deadline, task)
    }

    private func timerFired() {
        timer = nil
        let time: Microseconds = now
        if time >= nextLagSample {
            nextLagSample = time + Self.lagSampleMicroseconds
            lag.sample(
                commitIndex: replica.commitIndex, matches: replica.peerMatches.map(\.match),
                now: time)
        }
        // A timer that was armed for a deadline which has moved finds nothing due.
        submit(.timer)
    }

    // MARK: - Effects

    private func carryOut() {
        while !effects.isEmpty {
            swap(&effects, &spareEffects)
            for effect in spareEffects { carryOut(effect) }
            spareEffects.removeAll(keepingCapacity: true)
        }
        // What a peer has yet to write comes first, then what this disk has, and then who only waits.
        peers.flush()
        if !diskOperations.isEmpty {
            for operation in diskOperations { perform(operation) }
            diskOperations.removeAll(keepingCapacity: true)
        }
        outlets?.turnEnded()
        audit?.flushIfDue()
        logWriter.noteTimeAhead()
    }

    private func carryOut(_ effect: ReplicaEffect) {
        switch effect {
        case .respond(let answers):
            for answer in answers {
                guard let call = removeCall(answer.request) else { continue }
                call.caller.answered(
                    call.tag, answer.message, call.past(answer.wait))
            }
        case .readRange(let request, let range, let view):
            guard let caller = calls[request]?.caller as? any RangeStreamingCaller else {
                return readAside(range, on: view, for: request)
            }
            guard let call = removeCall(request) else { return }
            caller.answered(
                call.tag,
                with: PendingRange(
                    request: request, range: range, view: view,
                    timeoutMicroseconds: call.timeoutMicroseconds),
                call.past())
        case .fail(let request, let failure):
            guard let call = removeCall(request) else { return }
            call.caller.failed(call.tag, failure, call.past())
        case .sendPeer(let peer, let frame): peers.send(frame, to: peer)
        case .peerTooOld(let peer): peers.tooOld(peer)
        case .peerFault(let peer, let fault): peers.fault(fault, of: peer)
        case .disk(let operation): diskOperations.append(operation)
        case .watchResponse(let stream, let message): watchers[stream]?.watched(message)
        case .watchFailed(let stream, let error):
            let watcher = watchers[stream]
            closeWatch(stream)
            watcher?.watchFailed(error)
        case .doubtChanged(let reason):
            if let reason {
                logger.critical("this member serves nothing: \(reason)")
            } else {
                logger.notice("this member's data is in order again, and it serves")
            }
        case .writeSnapshot(let job): write(job)
        case .runStoreJob(let job):
            storeThread.submit { _ in
                guard let event = job.run() else { return }
                self.loop.execute { self.submit(event) }
            }
        case .sendSnapshot(let peer, let file, let term):
            peers.sendSnapshot(file, term: term, to: peer)
        case .leaderChanged(let leader, let term): leaderChanged(leader, term: term)
        case .transferringToPreferred(let target):
            logger.info(
                "transferring leadership to a member with a higher priority",
                metadata: ["to": "\(String(target, radix: 16))"])
        case .validate(let request): validate(request)
        case .checkAgain(var request):
            // By now the rules have been read.
            guard let call = calls[request.id] else { return }
            request.client = call.account?.id ?? 0
            submit(request)
        case .diskStalled(true):
            logger.error(
                """
                the disk is stalled: a write to the log has taken longer than the election timeout; \
                this member is not ready, and hands leadership over if it can; check the disk
                """)
        case .diskStalled(false): logger.notice("the disk is no longer stalled")
        case .membersChanged:
            peers.membersChanged(status)
        case .compacting(let compaction): tell(of: compaction)
        case .roomChanged(let shortage): roomChanged(shortage)
        case .audit(let entries): audit?.add(entries)
        case .stop(let failure): stop(failure)
        }
    }

    /// For the server's own requests, which may visit many keys but return few: those of a long
    /// queue for a lock.
    private func readAside(_ range: LargeResponse, on view: StoreView, for request: RequestID) {
        guard calls[request] != nil else { return }
        storeThread.submit { _ in
            let result = Result { () throws(EtcdError) in try range.encodeAll(on: view) }
            self.loop.execute {
                guard let call = self.removeCall(request) else { return }
                switch result {
                case .success(let message): call.caller.answered(call.tag, message, call.past())
                case .failure(let error):
                    call.caller.failed(call.tag, RequestFailure(error), call.past())
                }
                self.outlets?.turnEnded()
            }
        }
    }

    private func perform(_ operation: DiskOperation) {
        switch operation.lane {
        case .log: logWriter.perform(operation)
        case .background: perform(operation, on: backgroundDisk)
        case .bulk: perform(operation, on: snapshotDisk)
        }
    }

    private func perform(_ operation: DiskOperation, on thread: DiskThread) {
        thread.submit { disk in
            let completion = operation.perform(on: &disk)
            self.loop.execute { self.submit(.diskCompleted(completion)) }
        }
    }

    private func write(_ job: SnapshotJob) {
        let level: Logger.Level = hasNoRoomForSnapshots ? .debug : .info
        logger.log(
            level: level, "writing a snapshot", metadata: ["index": "\(job.base.index)"])
        snapshotDisk.submit { disk in
            let outcome = job.run(on: &disk)
            self.loop.execute {
                self.tell(of: outcome)
                self.submit(.snapshotWritten(outcome))
            }
        }
    }

    private func tell(of outcome: SnapshotOutcome) {
        switch outcome {
        case .written(let index, let byteCount):
            hasNoRoomForSnapshots = false
            logger.info(
                "snapshot written", metadata: ["index": "\(index)", "bytes": "\(byteCount)"])
        case .failed(_, let error):
            // With any other error the member stops, and says why.
            guard error.kind == .noSpace, !hasNoRoomForSnapshots else { return }
            hasNoRoomForSnapshots = true
            logger.warning(
                """
                the disk has no room for a snapshot; it is tried again, and the log grows until then: \
                free space on the disk
                """, metadata: ["cause": "\(error)"])
        }
    }

    private func tell(of compaction: Compaction) {
        let metadata: Logger.Metadata = [
            "revision": "\(compaction.revision)", "used": "\(compaction.logicalBytes)",
            "quota": "\(compaction.quotaBytes)",
        ]
        switch compaction.reason {
        case .retention:
            logger.info("compacting what is older than the retention", metadata: metadata)
        case .memory:
            logger.notice(
                """
                memory is short: compacting the older half of the history. Raise this member's memory \
                limit to keep more
                """, metadata: metadata)
        case .space:
            logger.notice(
                """
                space is short: compacting the older half of the history. Set \
                --auto-compaction-retention to keep less, or raise --quota-backend-bytes on all members
                """, metadata: metadata)
        }
    }

    private func roomChanged(_ shortage: DiskError?) {
        if let shortage {
            logger.error(
                """
                the disk is full: this member takes no more writes, offers leadership to the others \
                and goes on by itself when there is room; free space on the disk
                """,
                metadata: [
                    "member": "\(String(status.id, radix: 16))", "cause": "\(shortage)",
                ])
        } else {
            logger.notice(
                "there is room on the disk again: this member goes on",
                metadata: ["member": "\(String(status.id, radix: 16))"])
        }
    }

    private func leaderChanged(_ leader: MemberID?, term: Term) {
        defer { knownLeader = leader }
        if let leader {
            if leader != knownLeader { leaderChangeCount += 1 }
            let role = leader == status.id ? "leading" : "following"
            logger.info(
                "\(role)",
                metadata: ["leader": "\(String(leader, radix: 16))", "term": "\(term)"])
        } else if knownLeader != nil {
            logger.warning("no leader known", metadata: ["term": "\(term)"])
        } else {
            logger.debug("still no leader known", metadata: ["term": "\(term)"])
        }
        outlets?.leaderChanged(leader)
    }
}
