import EtcdMessages
import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// A simulation run in which an operator restores a backup on several members.
///
/// `SimulationRun` tracks a single log, whereas here each restored directory starts its own
/// cluster. Replicas, restore sessions and their files are the production code. Members start at
/// different times, lose power and are partitioned while clients write; then all faults end. In
/// some runs, initial members still serve the cluster that the backup was taken from, and may be
/// fenced.
public final class RestoreRun {
    final class Process {
        var replica: Replica
        /// Nil in the source cluster.
        var session: RestoreSession?
        var connected: Set<MemberID> = []
        var diskFreeAt: Microseconds = 0

        init(_ replica: consuming Replica, _ session: RestoreSession?) {
            self.replica = replica
            self.session = session
        }
    }

    final class Machine {
        let position: Int
        var disk: SimulatedDisk
        var isUp = false
        /// Changes at each start and crash, which cancels the events scheduled for the machine.
        var boot: UInt64 = 0
        /// Nil while the machine is down or has no directory.
        var process: Process?
        /// Whether the machine still serves the source cluster.
        var servesSource: Bool = false

        init(position: Int, disk: SimulatedDisk) {
            self.position = position
            self.disk = disk
        }
    }

    static let tick: Microseconds = 200_000
    private static let faultsEnd: Microseconds = 6_000_000
    private static let end: Microseconds = 18_000_000

    var settings = ReplicaSettings()
    var random: RandomStream
    var trace = Trace()
    var check: RestoreSafety
    private(set) var now: Microseconds = 0
    private(set) var machines: [Machine] = []
    private let seed: UInt64
    private var queue = EventQueue<() throws -> Void>()
    /// For each pair of machines, the time until which the first cannot reach the second.
    private var cutUntil: [[Microseconds]] = []
    private var longestDelay: Microseconds
    private let writePermille: UInt64
    private let crashPermille: UInt64
    /// Writes have even IDs, which are also their keys, and reads have odd ones.
    private var nextRequest: RequestID = 0
    private typealias Acknowledgement = (write: RequestID, position: Int, cluster: UInt64)
    private var acknowledgements: [Acknowledgement] = []

    /// Creates the run of a seed.
    public init(seed: UInt64) {
        self.seed = seed
        var random = RandomStream(seed: seed).forked(37)
        settings.log.segmentByteCount = 32 << 10
        settings.log.maxBatchPayloadBytes = 8 << 10
        settings.raft.maxMessageBytes = 4 << 10
        if random.chance(300) {
            settings.snapshotEntries = 4
            settings.retainedEntries = 0
        }
        longestDelay = random.chance(300) ? 300_000 : 5_000
        writePermille = [0, 50, 500, 500][random.index(4)]
        crashPermille = random.chance(500) ? 60 : 0
        check = RestoreSafety(waitsForMajority: random.chance(400))
        check.fencesSource = random.chance(400)
        self.random = random
    }

    /// Runs to the end, or to the first violation.
    public func run(listener: ((String) -> Void)? = nil) -> RunResult {
        trace.listener = listener
        var result = RunResult(
            seed: seed, violation: nil, traceHash: 0, events: 0, simulatedMicroseconds: Self.end,
            counts: Oracle.Counts(), damagedMembers: 0, diskCalls: [])
        do {
            try prepare()
            while now < Self.end {
                try advance()
                result.events += 1
            }
            try check.finish(machines.map(outcome))
        } catch {
            result.violation = error as? Violation ?? Violation("RestoreSafety", "\(error)")
        }
        queue = EventQueue()
        result.traceHash = trace.hash
        return result
    }

    private func advance() throws {
        var next: (time: Microseconds, machine: Machine?) = (queue.nextTime ?? .max, nil)
        for machine in machines {
            guard let process = machine.process, process.replica.nextDeadline < next.time else {
                continue
            }
            next = (process.replica.nextDeadline, machine)
        }
        now = max(now + 1, next.time)
        trace.note(now)
        if let machine = next.machine {
            try deliver(.timer, to: machine)
        } else {
            try queue.removeFirst().event()
        }
    }

    private func outcome(of machine: Machine) -> RestoreSafety.Outcome? {
        guard let process = machine.process, let record = process.session?.durable else {
            return nil
        }
        return RestoreSafety.Outcome(
            clusterID: process.replica.identity.clusterID, gate: process.replica.restoreGate,
            isVoter: !process.replica.status.isLearner, source: record.fingerprint,
            assumesWrites: record.isFounder && record.hasClientWrites
                && process.replica.snapshotIndex > RestoredState.index)
    }

    // MARK: - The operator

    private func prepare() throws {
        let count = [2, 3, 3, 3, 4, 5][random.index(6)]
        let isMixed = random.chance(200)
        let isPartitioned = random.chance(600)
        let latestStart: Microseconds = random.chance(500) ? 300_000 : 4_000_000
        let first = random.index(count)
        // Every member is alone for long enough to acknowledge writes.
        let isIsolated: Bool = random.chance(200)
        let hasLiveSource: Bool = random.chance(250)
        cutUntil = Array(repeating: Array(repeating: 0, count: count), count: count)
        for position in 0..<count {
            let disk = SimulatedDisk(random: random.forked(UInt64(position)))
            let machine = Machine(position: position, disk: disk)
            machines.append(machine)
            if hasLiveSource, position != first, random.chance(600) {
                machine.servesSource = true
                check.sourceMembers.insert(position)
            } else if position == first || random.chance(800) {
                try restore(machine, of: count, source: isMixed && random.chance(400) ? 2 : 1)
            }
            for other in 0..<position {
                let isCut: Bool = isIsolated || (isPartitioned && random.chance(600))
                guard isCut else { continue }
                let end = random.draw((isIsolated ? Self.faultsEnd / 2 : 0)...Self.faultsEnd)
                cutUntil[position][other] = end
                cutUntil[other][position] = isIsolated || random.chance(800) ? end : 0
            }
            schedule(on: machine, in: random.draw(0...latestStart)) { try self.start(machine) }
        }
        try createSource()
        queue.schedule({ self.endFaults() }, at: Self.faultsEnd)
    }

    private func endFaults() {
        longestDelay = 5_000
        for machine in machines { machine.disk.endPowerFailure() }
    }

    /// A member's ID is the cluster ID plus the machine's position.
    static let clusterIDStep: UInt64 = 16
    static let sourceClusterID: UInt64 = 100 * clusterIDStep

    private func createSource() throws {
        let members: [MembershipRecord.Item] = check.sourceMembers.sorted().map {
            .init(id: Self.sourceClusterID + UInt64($0), peerURLs: ["http://n\($0)"], role: .voter)
        }
        for machine in machines where machine.servesSource {
            try RecoveredReplica.initialize(
                &machine.disk, identity: identity(of: machine, in: Self.sourceClusterID),
                membership: MembershipRecord(members: members, removedIDs: []),
                settings: settings.log)
        }
    }

    private func restore(_ machine: Machine, of count: Int, source: UInt8) throws {
        let cluster = UInt64(machine.position + 1) * Self.clusterIDStep
        let identity = identity(of: machine, in: cluster)
        let members = (0..<count).map {
            RestoreRecord.Member(id: cluster + UInt64($0), name: "n\($0)", urls: ["http://n\($0)"])
        }
        let membership = MembershipRecord(
            members: members.map {
                .init(
                    id: $0.id, peerURLs: $0.urls,
                    role: $0.id == identity.memberID ? .voter : .staging)
            }, removedIDs: [])
        try RestoreRecord(
            fingerprint: [source], identity: identity, members: members,
            waitsForMajority: check.waitsForMajority
        ).save(to: &machine.disk)
        try RecoveredReplica.initialize(
            &machine.disk, identity: identity,
            state: try Store().restored(bumpingRevisionBy: 1_000_000_000, membership: membership),
            settings: settings.log)
        check.sources[machine.position] = [source]
        log(machine, "is restored from source \(source)")
    }

    func identity(of machine: Machine, in cluster: UInt64) -> DirectoryIdentity {
        DirectoryIdentity(
            clusterID: cluster, memberID: cluster + UInt64(machine.position),
            directoryID: DirectoryID(high: random.next(), low: 1))
    }

    func log(_ machine: Machine, _ text: String) {
        trace.log(now, "n\(machine.position) \(text)")
    }

    // MARK: - Faults and clients

    /// Runs work on a machine unless it restarts first. Its power may fail in the middle.
    func schedule(on machine: Machine, in delay: Microseconds, _ work: @escaping () throws -> Void)
    {
        let boot = machine.boot
        queue.schedule(
            { [self] in
                guard machine.boot == boot else { return }
                do { try work() } catch _ where machine.disk.hasLostPower {}
                if machine.disk.hasLostPower { crash(machine) }
            }, at: now + delay)
    }

    func canReach(_ from: Machine, _ to: Machine) -> Bool {
        to.isUp && now >= cutUntil[from.position][to.position]
    }

    /// The longest time that a request and its response take.
    var roundTrip: Microseconds { 2 * longestDelay + 1_000 }

    func send(from: Machine, to: Machine, _ work: @escaping () throws -> Void) {
        guard canReach(from, to) else { return }
        schedule(on: to, in: random.draw(100...longestDelay), work)
    }

    func drawFault(on machine: Machine) {
        guard now < Self.faultsEnd, random.chance(crashPermille) else { return }
        machine.disk.powerFailsAtCall = machine.disk.callCount + random.draw(1...30)
    }

    private func crash(_ machine: Machine) {
        log(machine, "loses power")
        machine.disk.crash()
        restart(machine, in: random.draw(1_000...1_000_000))
    }

    func restart(_ machine: Machine, in delay: Microseconds) {
        machine.boot += 1
        machine.isUp = false
        machine.process = nil
        schedule(on: machine, in: delay) { try self.start(machine) }
    }

    /// Clients write at random during the faults, and to every member near the end. With each
    /// write, they read one that this machine or its cluster has acknowledged.
    func drawWrite(on machine: Machine) throws {
        check.isFinalPhase = now > Self.end - 3 * Self.tick
        if !check.isFinalPhase {
            guard now < Self.faultsEnd, random.chance(writePermille) else { return }
        }
        guard let cluster = machine.process?.replica.identity.clusterID else { return }
        nextRequest += 2
        var put = PutRequest()
        put.key = ArraySlice("\(nextRequest)".utf8)
        var requests: [ClientRequest] = [ClientRequest(id: nextRequest, kind: .put, body: [])]
        put.encode(into: &requests[0].body)
        let known: [Acknowledgement] = acknowledgements.filter {
            $0.cluster == cluster || $0.position == machine.position
        }
        if let write = random.pick(known)?.write {
            var range = RangeRequest()
            range.key = ArraySlice("\(write)".utf8)
            requests.append(ClientRequest(id: nextRequest + 1, kind: .range, body: []))
            range.encode(into: &requests[1].body)
        }
        for request in requests { check.sent(request.id, to: machine.position, in: cluster) }
        try deliver(.requests(requests), to: machine)
    }

    func received(_ response: ClientResponse, from machine: Machine, in cluster: UInt64) throws {
        try check.served(response.request)
        guard response.request % 2 == 0 else {
            return try check.read(
                finding: Etcdserverpb_RangeResponse(serializedBytes: response.message).kvs.count)
        }
        acknowledgements.append((response.request, machine.position, cluster))
        guard !machine.servesSource else { return }
        try check.acknowledged(by: machine.position, in: cluster)
        try check.acknowledged(response.request, in: cluster, of: machines.count)
    }
}
