import EtcdWire
import KVCore
import MartletBounds
import MartletDurableLog
import MartletRaftCore

/// The state that all components of a `Replica` share: Raft, the store, the log, the current time,
/// and the effects of the event being handled. It depends on none of the components.
struct NodeState: ~Copyable {
    let identity: DirectoryIdentity
    let boot: UInt64
    let settings: ReplicaSettings
    private let responseIdentity: ResponseHeader.Identity
    /// A field of existential type makes this struct and `Replica` address-only. Otherwise the
    /// ownership checker splits each borrow into its hundreds of fields, which triples the time to
    /// compile this module.
    private let addressOnly: (any Sendable)? = nil

    var core: Raft
    var store: Store
    var log: DurableLog
    var tail: EntryTail

    /// The time of the event being handled.
    var now: Microseconds
    /// The replica's only source of randomness.
    var random: RandomStream
    var entryClock = EntryClock()

    /// The peers whose main link is up.
    var connectedPeers: Set<MemberID> = []
    /// The profiles that peers sent when they connected.
    var peerProfiles: [MemberID: PeerProfile] = [:]
    var placements = PeerPlacements()

    var budget: TurnBudget
    var queue = RequestQueue()
    /// The total work of all responses so far. Callers charge the difference that they have caused.
    private(set) var responseWork: Int = 0

    var backgroundApply = BackgroundApply()
    /// Set by `WatchManager` while the last entry's effect on the watchers takes more steps. The
    /// next entry waits for it.
    var awaitsWatchers: Bool = false

    /// Set by `RestoreSession`.
    var restoreGate = RestoreGate()
    /// Whether a restored cluster has superseded this one; the gate then stays closed.
    var isFenced: Bool = false
    /// Set by `DiskSpaceMonitor` while the leader's entries do not fit on this member's disk.
    var isBehindOnFullDisk: Bool = false
    /// Set by `DiskStallMonitor`.
    var isDiskStalled: Bool = false
    /// Set by `LagMonitor`.
    var isBehind: Bool = false
    /// Set by `LagMonitor` once this member has been behind for long.
    var refusesRenewals: Bool = false
    /// Whether a damaged file is being replaced, and how often this process has begun that.
    var isRepairing: Bool = false
    var repairCount: UInt64 = 0
    private(set) var isStopping: Bool = false

    var effects: [ReplicaEffect] = []
    /// The responses of the current event, sent as its last effect. One effect per response cost
    /// 300 more instructions.
    private var responses: [ClientResponse] = []
    /// Batched like `responses`.
    var audited: [AuditedEntry] = []
    /// The consensus step that the requests now being served have waited for.
    var wait = ClientResponse.Wait.none
    /// Entries to be forwarded at the end of this event.
    var forwards: [[UInt8]] = []

    /// Takes the log and the store out of `recovered`.
    init(
        recovered: RecoveredReplica, settings: ReplicaSettings, boot: UInt64, core: Raft,
        random: RandomStream, now: Microseconds
    ) {
        identity = recovered.identity
        responseIdentity = ResponseHeader.Identity(
            clusterID: recovered.identity.clusterID, memberID: recovered.identity.memberID)
        self.boot = boot
        self.settings = settings
        self.core = core
        self.random = random
        self.now = now
        budget = TurnBudget(turnWork: settings.scheduling.turnWork)
        tail = recovered.makeTail(maxAppliedBytes: settings.maxTailBytes)
        log = DurableLog(
            continuing: recovered.takeLog(), identity: recovered.identity, settings: settings.log,
            token: Raft.recoveryToken)
        store = recovered.takeStore()
        self.core.firstCachedIndex = tail.firstIndex
    }

    var id: MemberID { identity.memberID }

    /// Whether the leader is known and connected.
    var canForward: Bool { core.leader.map(connectedPeers.contains) ?? false }

    /// Whether the entries that wait to be applied have reached their memory limit.
    var isTailFull: Bool {
        tail.byteCount > settings.maxTailBytes + settings.scheduling.maxUnappliedBytes
    }

    /// Evicts entry payloads from memory. Entries that are not yet durable stay, because they could
    /// not be read back from disk.
    mutating func trimTail() {
        tail.trim(applied: min(store.appliedIndex, core.durableIndex))
        core.firstCachedIndex = tail.firstIndex
    }

    // MARK: - Request deadlines

    /// Returns the client's deadline, or this member's own if that is earlier.
    func deadline(of request: ClientRequest) -> RequestDeadline {
        let arrival = now - request.waitedMicroseconds
        let held: Microseconds = now - (request.heldSince ?? now)
        guard let timeout = request.timeoutMicroseconds.map({ $0 - min($0, held) }),
            timeout <= settings.requestTimeoutMicroseconds
        else {
            return RequestDeadline(
                time: arrival + settings.requestTimeoutMicroseconds, isSetByClient: false)
        }
        let margin = min(timeout / 10, Self.maxResponseMarginMicroseconds)
        return RequestDeadline(time: arrival + timeout - margin, isSetByClient: true)
    }

    /// This member's own deadline for a request that arrives now.
    var ownDeadline: RequestDeadline {
        RequestDeadline(time: now + settings.requestTimeoutMicroseconds, isSetByClient: false)
    }

    /// The maximum margin by which an error precedes the client's deadline, so that the client
    /// receives the reason before it times out.
    static let maxResponseMarginMicroseconds: Microseconds = 20_000

    // MARK: - Effects

    /// The header for a response at the current revision and term.
    var responseHeader: ResponseHeader {
        ResponseHeader(
            identity: responseIdentity, revision: store.revision, raftTerm: core.term)
    }

    /// Returns a new response message that contains only the header.
    func header() -> [UInt8] {
        var message: [UInt8] = []
        // This is enough for most complete responses.
        message.reserveCapacity(64)
        responseHeader.appendField(to: &message)
        return message
    }

    /// Queues the response to a request.
    mutating func respond(_ request: RequestID, _ message: [UInt8]) {
        responseWork &+= Work.of(bytes: message.count)
        responses.append(ClientResponse(request: request, message: message, wait: wait))
    }

    mutating func respond(_ request: RequestID, inSteps response: LargeResponse) {
        Bound.directRange.reached()
        responseWork &+= Work.of(keys: settings.directRange.visits)
        effects.append(.readRange(request, response, store.takeView()))
    }

    mutating func respond(_ request: RequestID, with response: PreparedResponse) {
        switch response {
        case .message(let message): respond(request, message)
        case .large(let large): respond(request, inSteps: large)
        }
    }

    mutating func fail(_ request: RequestID, _ error: EtcdError, detail: String) {
        effects.append(.fail(request, RequestFailure(error, detail: detail)))
    }

    mutating func stop(_ failure: ReplicaFailure) {
        guard !isStopping else { return }
        isStopping = true
        effects.append(.stop(failure))
    }

    /// Ends an event: moves its effects to the shell.
    @inline(__always)
    mutating func flush(into sink: inout [ReplicaEffect]) {
        if !audited.isEmpty {
            let count: Int = audited.count
            effects.append(.audit(audited))
            audited = []
            audited.reserveCapacity(min(2 * count, 1_024))
        }
        // A stopping member discards all effects except the stop.
        if isStopping { effects.removeAll { if case .stop = $0 { false } else { true } } }
        if !responses.isEmpty {
            effects.append(.respond(responses))
            responses = []
        }
        if sink.isEmpty {
            swap(&sink, &effects)  // Avoids copying each effect.
        } else {
            sink.append(contentsOf: effects)
            effects.removeAll(keepingCapacity: true)
        }
    }
}
