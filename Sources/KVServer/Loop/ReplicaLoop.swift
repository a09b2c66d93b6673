import EtcdWire
import KVCore
import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletServiceProcess
import NIOCore

/// Runs a replica on an event loop: supplies it with events and the time, and executes its effects.
///
/// This file has the turns and the timer. Its extensions accept requests, execute effects and expose
/// the replica's state. Only they may use `replica` and the queues directly.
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

    let loop: EventLoop
    @exclusivity(unchecked) var replica: Replica
    let peers: PeerNetwork
    let logWriter: LogWriter
    /// Prepares segments and reads entries and snapshot chunks: short work that the log may wait
    /// for.
    let backgroundDisk: DiskThread
    /// Writes, loads and removes snapshots: long work that must not delay anything else.
    let snapshotDisk: DiskThread
    let audit: AuditLog?
    /// Applies large entries, frees replaced stores and reads long queues; started by the first
    /// job.
    lazy var storeThread: WorkThread<Void> = WorkThread(makeState: {})
    let logger: ReplicaLogger
    let stop: (ReplicaFailure) -> Void
    var outlets: Outlets?
    /// Called before the member stops for that reason.
    var foundStaleDirectory: () -> Void = {}

    @exclusivity(unchecked) var requests: [ClientRequest] = []
    /// Set while so many clients renew leases that a read round for each would be most of the load.
    @exclusivity(unchecked) var collectsRenewals: Bool = false
    var renewals: [ClientRequest] = []
    @exclusivity(unchecked) private var events: [ReplicaEvent] = []
    /// Swapped with `events` while they are handled, to reuse both buffers.
    @exclusivity(unchecked) private var spareEvents: [ReplicaEvent] = []
    @exclusivity(unchecked) private var isTurnScheduled = false
    @exclusivity(unchecked) var effects: [ReplicaEffect] = []
    /// Swapped with `effects` while they are executed, to reuse both buffers.
    @exclusivity(unchecked) var spareEffects: [ReplicaEffect] = []
    /// The disk operations of this turn.
    @exclusivity(unchecked) var diskOperations: [DiskOperation] = []
    /// Whether a request was cancelled since the last turn.
    @exclusivity(unchecked) var hasCancellations: Bool = false
    /// Why this member is behind its cluster; nil unless it is.
    var lagReason: String?
    /// Request counters, which the request handlers update.
    let requestCounts = RequestCounts()
    @exclusivity(unchecked) private var entryTimes = EntryTimes()
    private(set) var lagSampler = LagSampler()
    let validator: ValueValidator
    @exclusivity(unchecked) private var reservedKeysState: ReservedKeysState?
    @exclusivity(unchecked) private var timer: (deadline: Microseconds, task: Scheduled<Void>)?
    private let started = NIODeadline.now()
    @exclusivity(unchecked) var pendingRequests = NumberedRing<PendingRequest>(
        firstNumber: 1)
    var watchers: [WatchStreamID: any ReplicaWatcher] = [:]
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
        self.logger = ReplicaLogger(logger, member: recovered.identity.memberID)
        self.stop = stop
        let validator = ValueValidator(loop: loop, logger: logger)
        self.validator = validator
        var settings = MemoryLimit.current.applied(
            to: configuration.replica, clientBytes: configuration.clientMemoryBytes, logger: logger)
        settings.maxRequestBytes = configuration.maxRequestBytes
        settings.log.sectorByteCount = PhysicalSector.byteCount(of: configuration.dataDirectory)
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

    func suspend(untilConnectedTo peer: MemberID) {
        guard replica.suspend(untilConnectedTo: peer) else { return }
        logger.suspended(untilConnectedTo: peer)
    }

    /// See `RestoreSession.step`.
    func step(
        _ session: inout RestoreSession, _ input: RestoreSession.Input, disk: inout some Disk
    ) throws(LogError) -> RestoreRecord? {
        let mode = restoreGate.mode
        defer { if restoreGate.mode != mode { submit(.timer) } }
        let time = now
        return try session.step(input, replica: &replica, disk: &disk, now: time)
    }

    // MARK: - Events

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

    func scheduleTurn() {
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
        lagSampler.sampleIfDue(replica, now: now)
        // If the deadline has moved since the timer was armed, the replica finds nothing due.
        submit(.timer)
    }

}
