import EtcdMessages
import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletTestSupport

/// Fuzzes client requests to the leader of a single-member cluster. Each part of an input is one
/// request: its first byte selects the kind, and the rest is the message.
public struct ClientRequestTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "calls"
    /// A description of the input and the checked properties.
    public let summary = """
        client requests and watch streams to a running member: each request gets one decodable \
        response, and the member keeps running and restarts with the same state
        """

    /// Creates the target.
    public init() {}

    private static let kinds: [ClientRequest.Kind] = [
        .range, .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke, .leaseKeepAlive,
        .leaseTimeToLive, .leaseLeases, .memberList, .hashKV, .barrier, .auth(.user), .auth(.role),
    ]
    /// This selector and the next one send a message on one of two watch streams.
    private static let watchKind = kinds.count

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        let places = [0, 1, 2, 3, 4, 5, 6, 7, 8, Self.watchKind]
        let calls = RequestSeeds.all.map { seed in
            [UInt8(places[Int(seed[0])])] + seed.dropFirst()
        }
        return [Parts.join(calls), Parts.join(calls.reversed())]
            + calls.map { Parts.join([calls[2], $0, [10], [11], $0]) }
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        var calls = Parts.split(input[...])
        let donor = mutator.other()
        mutator.rearrange(&calls, from: Parts.split(donor[...])) { call, mutator in
            var kind = call.first ?? 0
            if mutator.once(in: 12) { kind = UInt8(mutator.below(Self.kinds.count + 2)) }
            call = [kind] + ProtobufTree.mutate(Array(call.dropFirst()), &mutator)
        }
        return Parts.join(calls.prefix(30)).prefixArray(30_000)
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        var driver = Self.leader()
        let calls = Parts.split(input[...]).filter { !$0.isEmpty }
        for (number, call) in calls.enumerated() {
            let kind = Int(call[0]) % (Self.kinds.count + 2)
            let body = Array(call.dropFirst())
            if kind < Self.kinds.count {
                driver.handle(
                    .requests([
                        ClientRequest(id: UInt64(number), kind: Self.kinds[kind], body: body)
                    ]))
            } else {
                driver.handle(.watch(UInt64(kind - Self.watchKind), body))
            }
            if number % 4 == 3 { driver.fireTimer() }
        }
        // Run for longer than any request's timeout.
        let end = driver.now + 10_000_000
        while driver.now < end, driver.failure == nil { driver.fireTimer() }
        try Self.checkRunning(driver.failure)
        var isAccepted = false
        for (number, call) in calls.enumerated() {
            let kind = Int(call[0]) % (Self.kinds.count + 2)
            guard kind < Self.kinds.count else { continue }
            let responses = driver.responses[UInt64(number)] ?? []
            trace.note("\(Self.kinds[kind]) " + (try Self.judge(responses, Self.kinds[kind])))
            if case .success? = responses.first { isAccepted = true }
        }
        for message in driver.watchMessages {
            try ResponseCheck.check(message, as: Etcdserverpb_WatchResponse.self)
            trace.note("watch \(message.count.leadingZeroBitCount)")
        }
        if driver.watchFailures > 0 { trace.note("watch failed") }
        try Self.restart(&driver)
        return Behaviour(isAccepted: isAccepted, trace)
    }

    static func checkRunning(_ failure: ReplicaFailure?) throws(PropertyViolation) {
        try require(failure == nil, "no request stops a member", failure?.description ?? "")
    }

    private static var settings: ReplicaSettings {
        var settings = ReplicaDriver.smallSettings
        settings.store = StoreLimits(quotaBytes: 60_000)
        settings.snapshotEntries = 12
        settings.retainedEntries = 3
        return settings
    }

    /// Returns the leader of a single-member cluster.
    private static func leader() -> ReplicaDriver {
        var disk = MemoryDisk()
        try? RecoveredReplica.initialize(
            &disk, identity: LogImage.identity, membership: LogSeeds.membership,
            settings: LogImage.settings)
        guard
            let recovered = try? RecoveredReplica.open(
                &disk, identity: LogImage.identity, limits: settings.store)
        else { preconditionFailure("a new data directory must open") }
        var driver = ReplicaDriver(recovered, disk: disk, settings: settings)
        driver.handle(.start)
        while !driver.status.isLeader { driver.fireTimer() }
        return driver
    }

    /// Checks the responses to one request and returns the kind of outcome.
    static func judge(
        _ responses: [Result<[UInt8], RequestFailure>], _ kind: ClientRequest.Kind
    ) throws(PropertyViolation) -> String {
        try require(
            responses.count == 1, "a request gets exactly one response",
            "\(responses.count) responses")
        switch responses[0] {
        case .failure(let failure):
            try require(
                failure.error.code != .ok && !failure.error.message.isEmpty,
                "a failure has a code and a message")
            return String(failure.error.message.prefix(60))
        case .success(let message):
            switch kind {
            case .range: try ResponseCheck.check(message, as: Etcdserverpb_RangeResponse.self)
            case .put: try ResponseCheck.check(message, as: Etcdserverpb_PutResponse.self)
            case .deleteRange:
                try ResponseCheck.check(message, as: Etcdserverpb_DeleteRangeResponse.self)
            case .txn: try ResponseCheck.check(message, as: Etcdserverpb_TxnResponse.self)
            case .compact:
                try ResponseCheck.check(message, as: Etcdserverpb_CompactionResponse.self)
            case .leaseGrant:
                try ResponseCheck.check(message, as: Etcdserverpb_LeaseGrantResponse.self)
            case .leaseRevoke:
                try ResponseCheck.check(message, as: Etcdserverpb_LeaseRevokeResponse.self)
            case .leaseKeepAlive:
                try ResponseCheck.check(message, as: Etcdserverpb_LeaseKeepAliveResponse.self)
            case .leaseTimeToLive:
                try ResponseCheck.check(message, as: Etcdserverpb_LeaseTimeToLiveResponse.self)
            case .leaseLeases:
                try ResponseCheck.check(message, as: Etcdserverpb_LeaseLeasesResponse.self)
            case .memberList:
                try ResponseCheck.check(message, as: Etcdserverpb_MemberListResponse.self)
            case .hashKV: try ResponseCheck.check(message, as: Etcdserverpb_HashKVResponse.self)
            case .alarm: try ResponseCheck.check(message, as: Etcdserverpb_AlarmResponse.self)
            case .auth: break
            case .extensionRequest(.history):
                try ResponseCheck.check(message, as: Martletpb_HistoryResponse.self)
            case .extensionRequest(.changes):
                try ResponseCheck.check(message, as: Martletpb_ChangesResponse.self)
            case .extensionRequest(.purge):
                try ResponseCheck.check(message, as: Martletpb_PurgeResponse.self)
            case .extensionRequest(.wills):
                try ResponseCheck.check(message, as: Martletpb_WillsResponse.self)
            case .extensionRequest(.will):
                try ResponseCheck.check(message, as: Martletpb_WillResponse.self)
            case .extensionRequest(.confirmedCommit):
                try ResponseCheck.check(message, as: Etcdserverpb_TxnResponse.self)
            case .barrier, .probe, .changeMembership, .member, .moveLeader:
                try require(message.isEmpty, "a barrier's response is empty")
            }
            return "answered"
        }
    }

    /// Checks that a restart from the member's disk restores the same keys, leases and revision.
    private static func restart(_ driver: inout ReplicaDriver) throws(PropertyViolation) {
        var disk = driver.disk
        let recovered: RecoveredReplica
        do throws(LogError) {
            recovered = try RecoveredReplica.open(
                &disk, identity: LogImage.identity, limits: settings.store)
        } catch {
            throw PropertyViolation("a member can restart from its disk", seen: "\(error)")
        }
        var again = ReplicaDriver(recovered, disk: disk, settings: settings)
        again.handle(.start)
        while !again.status.isLeader { again.fireTimer() }
        try require(again.status.term > driver.status.term, "a term never decreases")
        try checkRestarted(summary(&again), summary(&driver))
    }

    static func checkRestarted(_ again: [String], _ before: [String]) throws(PropertyViolation) {
        try require(
            again == before, "a member restarts with the same state",
            "\(again) instead of \(before)")
    }

    /// Summarizes the state without the member attributes, which a restart may publish again.
    private static func summary(_ driver: inout ReplicaDriver) -> [String] {
        let id: RequestID = 1 << 20
        driver.handle(.requests([ClientRequest(id: id, kind: .hashKV, body: [])]))
        let status = driver.status
        guard case .success(let message)? = driver.responses[id]?.first,
            let hash = try? Etcdserverpb_HashKVResponse(serializedBytes: message)
        else { return [] }
        return ["\(status.revision)", "\(status.logicalBytes)", "\(hash.hash)"]
    }
}
