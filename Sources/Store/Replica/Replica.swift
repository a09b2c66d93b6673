import KVCore
import MartletDurableLog
import MartletRaftCore

// Replica: one member of the cluster as a state machine.
//
// It combines consensus (RaftCore), the store (KVCore) and the write-ahead log (DurableLog).
// `handle` consumes events and produces effects. A shell supplies threads, sockets, files and time:
// `KVServer` in production and the simulator in tests. Both run this same code.
//
// Guarantees
// - A write gets its response from this member's own apply, and never before it is durable on a
//   quorum.
// - A read is linearizable unless it is marked serializable. One read round covers all reads that
//   arrived together, and they are served once the member has applied the read index.
// - A write is applied at most once. It is retried only with proof that the earlier attempt can
//   take no effect, and while its client waits. Without proof, its outcome is reported as unknown.
// - The work of one turn is bounded, and shared among clients (`Scheduling/`).
// - Time and randomness enter only with events, so two replicas with the same events stay equal.
//
// Limits
// - It opens no connections. The shell's handshake verifies the identity of peers.
// - It does not monitor client sockets. The shell reports `watchPaused`, `clientPaused` and
//   `memoryFull`.

/// Identifies a client's request. The shell assigns it and never reuses it.
public typealias RequestID = UInt64
/// Identifies a client's watch stream. The shell assigns it and never reuses it.
public typealias WatchStreamID = UInt64

/// One member of the cluster. It routes events to its components in a fixed order. Each component
/// owns its state and its deadline, and receives anything else that it touches as a parameter.
///
/// Components are noncopyable. The optimizer could otherwise hold a copy of one across a call, and
/// each append would then copy a whole table.
public struct Replica: ~Copyable {
    var node: NodeState

    var writes: WritePath
    var succession = Succession()
    var reads: ReadPath
    var leases: LeaseManager
    var watches: WatchManager
    var membership = MembershipManager()
    var transfers = LeadershipTransfers()
    var preference = LeaderPreference()
    var announcer: MemberAnnouncer
    var versionManager = ClusterVersionManager()
    var corruption = CorruptionGuard()
    var diskSpace = DiskSpaceMonitor()
    var diskStall = DiskStallMonitor()
    var lag = LagMonitor()
    var reports: MemberReporter
    var staleDirectoryCheck: StaleDirectoryCheck
    var replicator: Replicator
    var snapshots: SnapshotManager
    var erasure: Erasure
    var records: RecordWriter = RecordWriter()
    /// The small files that a start reads. They do not change while the member runs.
    private(set) var fixedRecords: [NeededFile]
    private var retention = ChangeRetention()

    /// It never changes. With a `let`, Swift 6.2 rejects the mutating call in the initializer.
    private(set) var applyObserver: ApplyObserver?
    /// When `.timer` is due next. It is stored, because computing it on demand would copy the state
    /// that it depends on.
    public private(set) var nextDeadline: Microseconds = 0
    /// Buffers that `settle` reuses.
    var raftEffects: [Effect] = []
    var logOutputs: [LogOutput] = []
    var reportedCommitInterest: Bool = false
    /// Whether committed entries wait for the next turn's budget.
    var isApplyDeferred: Bool = false

    /// Callbacks around the apply of each entry, so that after a crash the shell can identify the
    /// entry that caused it.
    public struct ApplyObserver: Sendable {
        let begin: @Sendable (LogIndex) -> Void
        let end: @Sendable () -> Void

        /// Creates an observer.
        public init(
            begin: @escaping @Sendable (LogIndex) -> Void, end: @escaping @Sendable () -> Void
        ) {
            self.begin = begin
            self.end = end
        }
    }

    /// Creates a member from the state recovered from its data directory.
    public init(
        recovered: RecoveredReplica, settings: ReplicaSettings, attributes: MemberAttributes,
        boot: UInt64, seed: UInt64, now: Microseconds, applyObserver: ApplyObserver? = nil,
        valueChecks: ValueChecks? = nil
    ) {
        self.applyObserver = applyObserver
        var random = RandomStream(seed: seed)
        reads = ReadPath(firstContext: random.next())
        leases = LeaseManager(firstContext: random.next())
        writes = WritePath(
            firstSequence: random.next(), history: settings.history, valueChecks: valueChecks)
        announcer = MemberAnnouncer(attributes)
        reports = MemberReporter(starts: recovered.starts)
        replicator = Replicator(startedAt: now)
        let noOp = Envelope.encode(kind: .noop, origin: Replica.noOrigin, body: [])
        var raftSettings = settings.raft
        raftSettings.noOpByteCount = UInt32(noOp.count)
        raftSettings.noOpDigest = entryDigest(noOp)
        let core = recovered.makeRaft(
            settings: raftSettings, seed: random.next(), now: now)
        // On its first start, a member has no votes or acknowledgements that it could have lost.
        staleDirectoryCheck = StaleDirectoryCheck(
            of: recovered.isRestart
                ? core.configuration.members.filter { $0 != recovered.identity.memberID } : [],
            deadline: now + settings.raft.electionTimeoutMicroseconds)
        snapshots = SnapshotManager(recovered, mark: core.snapshot)
        fixedRecords = recovered.fixedRecords
        var node = NodeState(
            recovered: recovered, settings: settings, boot: boot, core: core, random: random,
            now: now)
        erasure = Erasure(recovered.purges, &node)
        watches = WatchManager(node)
        self.node = node
        replayLog()
        nextDeadline = earliestDeadline()
    }

    private mutating func replayLog() {
        while !node.isStopping, !corruption.awaitsResync,
            node.store.appliedIndex < node.core.commitIndex
        {
            node.budget.beginTurn()
            apply(through: node.store.appliedIndex + 1, keyLimit: .max)
            node.trimTail()  // Frees the entry's memory for the next entry's versions.
        }
        reports.review(node)
        reviewCorruption()
    }

    static let noOrigin = Origin(member: 0, boot: 0, sequence: 0)

    /// Handles one event and appends its effects to `sink`.
    ///
    /// - Parameter isLast: False if another event follows at once. Forwarded lease requests then
    ///   leave their effects to it, and share one read round.
    public mutating func handle(
        _ event: consuming ReplicaEvent, now: Microseconds, isLast: Bool = true,
        into sink: inout [ReplicaEffect]
    ) {
        precondition(now >= node.now, "the monotonic clock went backwards")
        if now > node.now { node.budget.beginTurn() }
        node.now = now
        switch consume event {
        case .start:
            preference.peersChanged(&node)
            announcer.announceIfNeeded(&node)
        case .timer:
            timerFired()
        case .requests(let requests):
            for request in requests { accept(request) }
        case .cancelled(let request): cancel(request)
        case .clientPaused(let client): node.queue.pause(client.connection)
        case .clientResumed(let client):
            node.queue.resume(client.connection)
            watches.allowancesGrew()
        case .memoryFull(let isFull):
            node.queue.isMemoryFull = isFull
            if !isFull { watches.allowancesGrew() }
        case .clientHoldsMemory(let client, let holds):
            node.queue.clients.shares.set(client, holds: holds)
            if !holds { watches.allowancesGrew() }
        case .watchOpened(let stream, let client): watches.open(stream, for: client)
        case .watch(let stream, let bytes, let principal):
            watches.accept(bytes, stream: stream, by: principal, &node, &reads, corruption)
        case .watchPaused(let stream):
            watches.pause(stream)
        case .watchResumed(let stream):
            watches.resume(stream)
        case .watchDismissed(let stream, let error):
            watches.dismiss(stream, error, node)
        case .watchClosed(let stream):
            watches.close(stream)
        case .peerFrame(let peer, let frame):
            receive(frame, from: peer)
            if !isLast, PeerCodec.isAboutLease(frame) { return }
        case .peerProfile(let peer, let profile): node.peerProfiles[peer] = profile
        case .directoryRecord(let record):
            if let failure = reports.contradiction(of: record, node) { node.stop(failure) }
        case .wallClock(let time):
            node.entryClock.wallOffset = Int64(clamping: time) - Int64(node.now)
        case .peerConnected(let peer):
            peerConnected(peer)
        case .peerDisconnected(let peer):
            node.connectedPeers.remove(peer)
            node.core.step(.peerDisconnected(peer), now: node.now)
            preference.peersChanged(&node)
        case .peerProcessGone(let peer):
            peerProcessGone(peer)
        case .diskCompleted(let completion):
            if completion.operation < RecordWriter.operation {
                node.log.completed(completion)
            } else if completion.operation == RecordWriter.operation {
                records.completed(completion, node)
            } else {
                snapshots.remover.completed(completion, node)
            }
        case .fileDamaged(let damage): repair(damage)
        case .snapshotWritten(let outcome):
            snapshots.snapshotWritten(outcome, &node)
        case .snapshotSent(let peer, let term, let delivery):
            snapshots.snapshotSent(to: peer, term: term, delivery, &node)
        case .snapshotReceived(let snapshot, let sender, let term):
            snapshotReceived(snapshot, from: sender, term: term)
        case .forkApplied(let fork): forkApplied(fork)
        case .transferLeadership(nil): node.transferLeadership()
        case .transferLeadership(let target):
            node.core.step(.transferLeadership(to: target), now: node.now)
        case .shuttingDown:
            preference.isShuttingDown = true
            replicator.marksAtOnce = true
            node.transferLeadership()
        case .fenced(let notice): fence(notice: notice)
        }
        settle()
        nextDeadline = earliestDeadline()
        if replicator.received != nil { replicator.received = nil }
        node.flush(into: &sink)
    }

    /// Cancels a request. This has no effects, so the shell can call it ahead of its queued events,
    /// any of which could send a write again.
    ///
    /// - Returns: Whether the request is a write that may still commit. It then gets its response.
    @discardableResult
    public mutating func cancel(_ request: RequestID) -> Bool {
        reads.pending.cancel(request)
        node.queue.cancel(request)
        versionManager.gatedRequests.cancel(request)
        return writes.pending.cancel(request)
    }

    private func earliestDeadline() -> Microseconds {
        // Compare two at a time, because `min` with more arguments allocates an array.
        var deadline = max(node.core.nextDeadline, staleDirectoryCheck.silentUntil)
        deadline = min(deadline, min(writes.nextDeadline(node), reads.nextDeadline))
        deadline = min(deadline, min(leases.nextDeadline(node), watches.nextDeadline(node)))
        deadline = min(
            deadline, min(announcer.nextDeadline, versionManager.gatedRequests.nextDeadline(node)))
        deadline = min(deadline, min(corruption.nextDeadline, diskSpace.nextDeadline))
        deadline = min(deadline, min(reports.nextDeadline(node), retention.nextDeadline(node)))
        deadline = min(deadline, min(preference.nextDeadline, deferredWorkDeadline))
        deadline = min(deadline, lag.nextDeadline)
        return min(deadline, min(replicator.nextDeadline(node), diskStall.nextDeadline(node)))
    }

    /// The delay between the steps of work that has no deadline of its own.
    static let backgroundStepMicroseconds: Microseconds = 1_000

    private mutating func timerFired() {
        if node.now >= staleDirectoryCheck.silentUntil { node.core.step(.timer, now: node.now) }
        if transfers.endIfAborted(&node) {
            writes.sendUnsentWrites(&node)
            reads.pending.resume()
        }
        let hasStallChanged: Bool = diskStall.review(&node)
        if hasStallChanged || node.now >= preference.nextDeadline { preference.review(&node) }
        if hasStallChanged || node.now >= lag.nextDeadline { reviewLag() }
        diskStall.transferIfStalled(&node)
        stepWatches()
        membership.promoteStaged(&node)
        versionManager.review(&node)
        reports.reportIfDue(&node)
        corruption.repairIfDue(&node)
        writes.compactor.compactIfDue(&node)
        writes.compactor.compactForMemory(&node, corruption)
        retention.expireIfDue(&node)
        writes.retryRejected(&node)
        serveGatedRequests()
        writes.failExpired(&node)
        failExpiredReads()
        failExpiredRequests()
        leases.failExpired(&node)
        leases.expirer.expireIfDue(&node)
        if node.now >= announcer.nextDeadline { announcer.announceIfNeeded(&node) }
        if node.now >= diskSpace.nextDeadline { diskSpace.recheck(&node) }
        snapshots.transfers.retryIfDue(&node)
        replicator.writeMarkerIfIdle(&node)
        writes.compactor.trimHistory(&node)
        watches.notifyProgress(node)
        watches.sweepClosedStreams()
    }
}
