import EtcdWire
import KVCore
import Logging
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletServiceProcess
import NIOCore

/// Runs a replica on an event loop: supplies it with events and the time, and executes its effects.
///
/// Everything here happens on that loop. `@unchecked Sendable`: other threads hold a reference only
/// to hop onto the loop, and each entry point checks that it runs there.
final class ReplicaLoop: @unchecked Sendable {
    /// Callbacks for events that concern no single request.
    struct Outlets {
        var leaderChanged: (MemberID?) -> Void
        /// Called when all responses of this turn have been delivered and can be flushed.
        var turnEnded: () -> Void
    }

    /// A request in progress.
    private struct PendingRequest {
        let caller: any ReplicaCaller
        let tag: UInt64
        let timeoutMicroseconds: Microseconds?
        /// The request message, truncated if it is large.
        let request: [UInt8]
        let principal: Principal?
        /// The account charged `cost` for the request; nil for the server's own requests.
        let account: ClientAccount?
        let cost: Int

        func context(_ wait: ClientResponse.Wait = .none) -> RequestContext {
            RequestContext(request: request, principal: principal, wait: wait)
        }
    }

    /// For a larger message, only the first `truncatedRequestBytes` are retained for logging.
    private static let wholeRequestBytes = 4 << 10
    private static let truncatedRequestBytes = 512

    let loop: EventLoop
    @exclusivity(unchecked) private var replica: Replica
    private let peers: PeerNetwork
    private let logWriter: LogWriter
    /// Prepares segments and reads entries and snapshot chunks: short work that the log may wait
    /// for.
    private let backgroundDisk: DiskThread
    /// Writes, loads and removes snapshots: long work that must not delay anything else.
    private let snapshotDisk: DiskThread
    private let audit: AuditLog?
    /// Applies large entries, frees replaced stores and reads long queues; started by the first
    /// job.
    private lazy var storeThread: WorkThread<Void> = WorkThread(makeState: {})
    private let logger: Logger
    private let stop: (ReplicaFailure) -> Void
    var outlets: Outlets?
    /// Called before the member stops for that reason.
    var foundStaleDirectory: () -> Void = {}

    @exclusivity(unchecked) private var requests: [ClientRequest] = []
    /// Set while so many clients renew leases that a read round for each would be most of the load.
    @exclusivity(unchecked) var collectsRenewals: Bool = false
    private var renewals: [ClientRequest] = []
    private static let renewalDelay: TimeAmount = .milliseconds(10)
    @exclusivity(unchecked) private var events: [ReplicaEvent] = []
    /// Swapped with `events` while they are handled, to reuse both buffers.
    @exclusivity(unchecked) private var spareEvents: [ReplicaEvent] = []
    @exclusivity(unchecked) private var isTurnScheduled = false
    @exclusivity(unchecked) private var effects: [ReplicaEffect] = []
    /// Swapped with `effects` while they are executed, to reuse both buffers.
    @exclusivity(unchecked) private var spareEffects: [ReplicaEffect] = []
    /// The disk operations of this turn.
    @exclusivity(unchecked) private var diskOperations: [DiskOperation] = []
    /// Whether a request was cancelled since the last turn.
    @exclusivity(unchecked) private var hasCancellations: Bool = false
    private var knownLeader: MemberID?
    /// Why this member is behind its cluster; nil unless it is.
    private(set) var lagReason: String?
    /// Request counters, which the request handlers update.
    let requestCounts = RequestCounts()
    /// The number of leader changes that this member has seen.
    private(set) var leaderChangeCount: UInt64 = 0
    /// Whether the last snapshot failed for lack of disk space. Its retries are not logged
    /// individually.
    private var isSnapshotOutOfSpace = false
    @exclusivity(unchecked) private var entryTimes = EntryTimes()
    private var lag = ReplicationLag()
    private var nextLagSample: Microseconds = 0
    private static let lagSampleMicroseconds: Microseconds = 50_000
    private let validator: ValueValidator
    @exclusivity(unchecked) private var reservedKeysState: ReservedKeysState?
    @exclusivity(unchecked) private var timer: (deadline: Microseconds, task: Scheduled<Void>)?
    private let started = NIODeadline.now()
    @exclusivity(unchecked) private var pendingRequests = NumberedRing<PendingRequest>(
        firstNumber: 1)
    private var watchers: [WatchStreamID: any ReplicaWatcher] = [:]
    private var nextWatchStreamID: WatchStreamID = 1
    /// When to read the wall clock next. Between readings it is assumed to advance with the
    /// monotonic clock.
    @exclusivity(unchecked) private var nextWallClockRead: Microseconds = 0
    private static let wallClockIntervalMicroseconds: Microseconds = 1_000_000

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
        let validator = ValueValidator(loop: loop, logger: logger)
        self.validator = validator
        var settings = MemoryLimit.current.applied(
            to: configuration.replica, clientBytes: configuration.clientMemoryBytes, logger: logger)
        settings.maxRequestBytes = configuration.maxRequestBytes
        self.replica = Replica(
            recovered: recovered, settings: settings, attributes: attributes,
            boot: boot, seed: seed, now: 0,
            applyObserver: Replica.ApplyObserver(
                begin: { applyRecord.begin($0) }, end: { applyRecord.end() }),
            valueChecks: validator.checks)
    }

    /// Microseconds since this process began to serve.
    var now: Microseconds { microseconds(at: .now()) }

    private func microseconds(at time: NIODeadline) -> Microseconds {
        Microseconds((time - started).nanoseconds / 1_000)
    }

    var status: MemberStatus { replica.status }

    /// Returns the cluster's record of a member's data directory.
    func directoryRecord(of member: MemberID) -> DirectoryRecord? {
        replica.directoryRecord(of: member)
    }

    func isContradicted(by record: DirectoryRecord) -> Bool { replica.isContradicted(by: record) }

    func suspend(untilConnectedTo peer: MemberID) {
        guard replica.suspend(untilConnectedTo: peer) else { return }
        logger.error(
            """
            a caller reports that this data directory is an older copy, so this member does not vote \
            until it has connected to that peer. If the caller runs on a copied disk, stop it and \
            restart this member. Otherwise restore the newest directory, or replace this member
            """, metadata: ["peer": "\(String(peer, radix: 16))"])
    }

    /// Returns the recorded ID of a member's data directory; empty if the member has never run.
    func directoryID(of member: MemberID) -> [UInt8] { replica.directoryID(of: member) }

    var placement: MemberPlacement { replica.placement }
    var counts: MemberCounts { replica.counts }
    var clusterVersionLimit: UInt32? { replica.clusterVersionLimit }

    func placement(of peer: MemberID) -> MemberPlacement? { replica.placement(of: peer) }

    /// The replication lag of each peer; empty unless this member is the leader.
    var peerLags: [MemberID: ReplicationLag.Lag] {
        let commitIndex: LogIndex = replica.commitIndex
        let time: Microseconds = now
        return Dictionary(uniqueKeysWithValues: replica.peerMatches).mapValues {
            lag.lag(match: $0, commitIndex: commitIndex, now: time)
        }
    }

    var identity: DirectoryIdentity { replica.identity }
    var hasAppliedMembership: Bool { replica.hasAppliedMembership }
    var isOnlyVoter: Bool { replica.isOnlyVoter }
    var mayHaveClientData: Bool { replica.mayHaveClientData }
    var mayHaveWritesSinceRestore: Bool { replica.mayHaveWritesSinceRestore }
    var heardMembers: [MemberID]? { replica.heardMembers }

    func hasLease(_ id: Int64) -> Bool { replica.hasLease(id) }

    func firstKey(from start: [UInt8], before end: [UInt8]) -> [UInt8]? {
        replica.firstKey(from: start, before: end)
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

    /// This member's current users and roles.
    var auth: AuthState { replica.auth }

    /// Authorizes a request against this member's state. Returns the error, or nil if it is
    /// allowed.
    func authorizationError(of principal: Principal?, needsRoot: Bool) -> EtcdError? {
        replica.isAuthEnabled
            ? replica.authorizationError(of: principal, needsRoot: needsRoot) : nil
    }

    /// Authorizes a transaction's writes against this member's state. Returns the error, or nil if
    /// they are allowed.
    private func authorizationError(of principal: Principal?, writing transaction: TxnRequest)
        -> EtcdError?
    {
        if let refusal = authorizationError(of: principal, needsRoot: false) { return refusal }
        return replica.allows(transaction, to: principal) ? nil : .permissionDenied
    }

    func watcherCount(on stream: WatchStreamID) -> Int { replica.watcherCount(on: stream) }

    /// Returns a view of the map's current state.
    func view() -> StoreView { replica.view() }

    /// Returns a job that writes the current state to a file for a client.
    func snapshotJob() -> SnapshotJob { replica.snapshotJob(isForClient: true) }

    /// Waits until this member has every acknowledged write. The result is false if that cannot be
    /// confirmed, but a backup should be taken anyway.
    func prepareBackup(_ done: @escaping (Result<Bool, RequestFailure>) -> Void) {
        let callback = ResponseCallback { [self] result in
            guard case .failure(let failure) = result else { return done(.success(true)) }
            done(replica.allowsBackup(after: failure) ? .success(false) : .failure(failure))
        }
        call(.barrier, [], timeoutMicroseconds: replica.backupTimeoutMicroseconds, for: callback)
    }

    /// Runs slow disk work on the snapshot thread.
    func inBackground(_ work: @escaping DiskThread.Work) { snapshotDisk.submit(work) }

    // MARK: - Events

    /// The number of requests in progress.
    var pendingRequestCount: Int { pendingRequests.count }

    /// Submits a request to the replica, and delivers the outcome to `caller`. All requests of one
    /// turn of the loop form one batch.
    ///
    /// - Parameters:
    ///   - origin: The client's address, encoded as `EntryExtras`. It is recorded when
    ///     authentication is enabled, and for changes that go into the change history.
    ///   - note: Further encoded `EntryExtras`, such as the reason for the change.
    @discardableResult
    func call(
        _ kind: ClientRequest.Kind, _ body: [UInt8], by principal: Principal? = nil,
        account: ClientAccount? = nil, from origin: @autoclosure () -> [UInt8] = [],
        note: [UInt8] = [], isCleanUp: Bool = false,
        timeoutMicroseconds: Microseconds? = nil, for caller: any ReplicaCaller, tag: UInt64 = 0
    ) -> RequestID {
        let shown =
            body.count > Self.wholeRequestBytes
            ? Array(body.prefix(Self.truncatedRequestBytes)) : body
        let cost: Int = ClientAccount.cost(ofRequestBytes: body.count)
        account?.chargeRequest(cost)
        let id = pendingRequests.append(
            PendingRequest(
                caller: caller, tag: tag, timeoutMicroseconds: timeoutMicroseconds,
                request: shown, principal: principal, account: account, cost: cost))
        let wantsOrigin = replica.isAuthEnabled || !note.isEmpty || replica.retainsAutomaticChanges
        var extras: [UInt8] = wantsOrigin ? origin() : []
        if !note.isEmpty { extras = note + extras }
        var request = ClientRequest(
            id: id, kind: kind, body: body, principal: principal, extras: extras,
            timeoutMicroseconds: timeoutMicroseconds)
        request.client = account?.id ?? 0
        request.isCleanUp = isCleanUp
        if collectsRenewals, case .leaseKeepAlive = kind {
            collect(request)
        } else {
            submit(request)
        }
        return id
    }

    private func collect(_ renewal: ClientRequest) {
        renewals.append(renewal)
        guard renewals.count == 1 else { return }
        loop.scheduleTask(in: Self.renewalDelay) { self.renewals.takeAll().forEach(self.submit) }
    }

    private func submit(_ request: ClientRequest) {
        requests.append(request)
        scheduleTurn()
    }

    @inline(__always)
    private func removePending(_ request: RequestID) -> PendingRequest? {
        guard let call = pendingRequests.remove(request) else { return nil }
        call.account?.chargeRequest(-call.cost)
        return call
    }

    private func validate(_ request: ClientRequest) {
        guard pendingRequests[request.id] != nil else { return }
        validator.validate(request) { [unowned self] result in
            switch result {
            case .success(let validated): submit(validated)
            case .failure(let failure):
                execute(.fail(request.id, failure))
                outlets?.turnEnded()
            }
        }
    }

    /// Checks values against this member's validation rules without writing them, and responds with
    /// the failures.
    func checkValues(_ message: [UInt8], for call: DeferredRequest) {
        do throws(EtcdError) {
            let values = try ValueCheckRequest(message)
            if let refusal = authorizationError(of: call.principal, writing: values.puts) {
                throw refusal
            }
            validator.check(values, header: replica.status.header(), for: call)
        } catch {
            call.fail(error)
        }
    }

    /// Cancels a request. Returns nil if it has already completed.
    @discardableResult
    func cancel(_ request: RequestID) -> (tag: UInt64, past: RequestContext)? {
        guard let call = removePending(request) else { return nil }
        validator.cancel(request)
        hasCancellations = true
        replica.cancel(request)
        return (call.tag, call.context())
    }

    /// Cancels a request, but still delivers the outcome of a write that a leader may have.
    func withdraw(_ request: RequestID) {
        if !replica.cancel(request) { cancel(request) }
    }

    /// Splits a request's duration into steps. Times are in nanoseconds of the system clock.
    func steps(of wait: ClientResponse.Wait, from begin: UInt64, to end: UInt64) -> [RequestStep] {
        entryTimes.steps(
            of: wait, from: begin, to: end, loopBegan: started.uptimeNanoseconds)
    }

    /// Opens a watch stream, whose events go to `watcher` until `closeWatch`.
    func openWatch(for watcher: any ReplicaWatcher) -> WatchStreamID {
        defer { nextWatchStreamID += 1 }
        watchers[nextWatchStreamID] = watcher
        return nextWatchStreamID
    }

    /// Closes a watch stream.
    func closeWatch(_ stream: WatchStreamID) {
        if watchers.removeValue(forKey: stream) != nil { submit(.watchClosed(stream)) }
    }

    /// Queues an event, which is handled at the end of this turn of the loop.
    func submit(_ event: consuming ReplicaEvent) {
        loop.preconditionInEventLoop()
        events.append(event)
        scheduleTurn()
    }

    /// Queues an event for the next turn, but starts none before the loop has polled its sockets.
    /// Sending one turn's output causes such events, and each turn has a new budget for more output.
    func submitAfterPolling(_ event: consuming ReplicaEvent) {
        // Earlier events already have a turn or a timer.
        if events.isEmpty {
            loop.scheduleTask(in: .nanoseconds(1)) {
                if !self.events.isEmpty { self.scheduleTurn() }
            }
        }
        events.append(event)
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
        requestCounts.turnBegan = clock.uptimeNanoseconds
        let time = microseconds(at: clock)
        if time >= nextWallClockRead {
            nextWallClockRead = time + Self.wallClockIntervalMicroseconds
            replica.handle(.wallClock(WallClock.now), now: time, into: &effects)
        }
        swap(&events, &spareEvents)
        var left: Int = spareEvents.count + requests.count
        for event in spareEvents {
            left -= 1
            replica.handle(event, now: time, isLast: left == 0, into: &effects)
        }
        spareEvents.removeAll(keepingCapacity: true)
        if !requests.isEmpty {
            // The replica could not cancel a request that it had not received yet.
            if hasCancellations { requests.removeAll { pendingRequests[$0.id] == nil } }
            let batch: [ClientRequest] = requests.takeAll()
            replica.handle(.requests(batch), now: time, into: &effects)
        }
        hasCancellations = false
        if replica.reservedKeysState != reservedKeysState { loadValidationRules() }
        entryTimes.record(replica.progress, at: clock.uptimeNanoseconds)
        executeEffects()
        armTimer()
    }

    /// Passes the current validation rules to the validator.
    private func loadValidationRules() {
        reservedKeysState = replica.reservedKeysState
        validator.load(replica.storedValidationRules())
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
        // If the deadline has moved since the timer was armed, the replica finds nothing due.
        submit(.timer)
    }

    // MARK: - Effects

    private func executeEffects() {
        while !effects.isEmpty {
            swap(&effects, &spareEffects)
            for effect in spareEffects { execute(effect) }
            spareEffects.removeAll(keepingCapacity: true)
        }
        // Send to peers first, because they still have to write. Then start the local disk, and
        // respond to clients last.
        peers.flush()
        if !diskOperations.isEmpty {
            for operation in diskOperations { perform(operation) }
            diskOperations.removeAll(keepingCapacity: true)
        }
        outlets?.turnEnded()
        audit?.flushIfDue()
        logWriter.updateModificationTimeAhead()
    }

    private func execute(_ effect: ReplicaEffect) {
        switch effect {
        case .respond(let answers):
            for response in answers {
                guard let call = removePending(response.request) else { continue }
                call.caller.didRespond(
                    call.tag, response.message, call.context(response.wait))
            }
        case .readRange(let request, let range, let view):
            guard let caller = pendingRequests[request]?.caller as? any RangeStreamingCaller else {
                return readOffLoop(range, on: view, for: request)
            }
            guard let call = removePending(request) else { return }
            caller.didRespond(
                call.tag,
                with: PendingRange(
                    request: request, range: range, view: view,
                    timeoutMicroseconds: call.timeoutMicroseconds),
                call.context())
        case .fail(let request, let failure):
            guard let call = removePending(request) else { return }
            call.caller.didFail(call.tag, failure, call.context())
        case .sendPeer(let peer, let frame): peers.send(frame, to: peer)
        case .peerTooOld(let peer): peers.tooOld(peer)
        case .peerFault(let peer, let fault): peers.fault(fault, of: peer)
        case .disk(let operation): diskOperations.append(operation)
        case .watchResponse(let stream, let message): watchers[stream]?.watched(message)
        case .watchFailed(let stream, let error):
            let watcher = watchers[stream]
            closeWatch(stream)
            watcher?.watchFailed(RequestFailure(error, detail: lagReason ?? ""))
        case .corruptionAlarmChanged(let reason):
            if let reason {
                logger.critical("this member has stopped serving requests: \(reason)")
            } else {
                logger.notice("this member's data is consistent again; serving requests")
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
        case .revalidate(var request):
            // The current validation rules have been loaded by now.
            guard let call = pendingRequests[request.id] else { return }
            request.client = call.account?.id ?? 0
            submit(request)
        case .diskStalled(true):
            logger.error(
                """
                the disk is stalled: a log write has taken longer than the election timeout; \
                this member is not ready and transfers leadership if it can; check the disk
                """)
        case .diskStalled(false): logger.notice("the disk is no longer stalled")
        case .behindChanged(let reason):
            lagReason = reason
            logger.log(
                level: reason == nil ? .notice : .warning,
                "\(reason ?? "this member no longer sends its clients elsewhere")")
        case .membersChanged:
            peers.membersChanged(status)
        case .compacting(let compaction): log(compaction)
        case .diskSpaceChanged(let shortage): diskSpaceChanged(shortage)
        case .audit(let entries): audit?.add(entries)
        case .stop(let failure):
            if case .staleDirectory = failure { foundStaleDirectory() }
            stop(failure)
        }
    }

    /// Reads a large range off the loop for one of the server's own requests. These may visit many
    /// keys but return few, as for a long lock queue.
    private func readOffLoop(_ range: LargeResponse, on view: StoreView, for request: RequestID) {
        guard pendingRequests[request] != nil else { return }
        storeThread.submit { _ in
            let result = Result { () throws(EtcdError) in try range.encodeAll(on: view) }
            self.loop.execute {
                guard let call = self.removePending(request) else { return }
                switch result {
                case .success(let message):
                    call.caller.didRespond(call.tag, message, call.context())
                case .failure(let error):
                    call.caller.didFail(call.tag, RequestFailure(error), call.context())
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
        let level: Logger.Level = isSnapshotOutOfSpace ? .debug : .info
        logger.log(
            level: level, "writing a snapshot", metadata: ["index": "\(job.base.index)"])
        snapshotDisk.submit { disk in
            let outcome = job.run(on: &disk)
            self.loop.execute {
                self.log(outcome)
                self.submit(.snapshotWritten(outcome))
            }
        }
    }

    private func log(_ outcome: SnapshotOutcome) {
        switch outcome {
        case .written(let index, let byteCount):
            isSnapshotOutOfSpace = false
            logger.info(
                "snapshot written", metadata: ["index": "\(index)", "bytes": "\(byteCount)"])
        case .failed(_, let error):
            // Any other error stops the member, which logs it then.
            guard error.kind == .noSpace, !isSnapshotOutOfSpace else { return }
            isSnapshotOutOfSpace = true
            logger.warning(
                """
                not enough disk space for a snapshot; the log grows until a retry succeeds; \
                free disk space
                """, metadata: ["cause": "\(error)"])
        }
    }

    private func log(_ compaction: Compaction) {
        let metadata: Logger.Metadata = [
            "revision": "\(compaction.revision)", "used": "\(compaction.logicalBytes)",
            "quota": "\(compaction.quotaBytes)",
        ]
        switch compaction.reason {
        case .retention:
            logger.info("compacting revisions older than the retention", metadata: metadata)
        case .memory:
            logger.notice(
                """
                low on memory: compacting the older half of the revision history; raise this \
                member's memory limit to retain more
                """, metadata: metadata)
        case .space:
            logger.notice(
                """
                close to the space quota: compacting the older half of the revision history; set \
                --auto-compaction-retention to retain less, or raise --quota-backend-bytes on all \
                members
                """, metadata: metadata)
        }
    }

    private func diskSpaceChanged(_ shortage: DiskError?) {
        if let shortage {
            logger.error(
                """
                the disk is full: this member rejects writes and offers leadership to other \
                members; free disk space, and it resumes automatically
                """,
                metadata: [
                    "member": "\(String(status.id, radix: 16))", "cause": "\(shortage)",
                ])
        } else {
            logger.notice(
                "disk space is available again; this member accepts writes",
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
