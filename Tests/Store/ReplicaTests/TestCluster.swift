import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletTestSupport
import Testing

/// A cluster of production replicas on simulated disks and links, in one thread and virtual time.
final class TestCluster {
    /// A class, because a noncopyable replica cannot be accessed through an optional.
    final class Running {
        var replica: Replica

        init(_ replica: consuming Replica) { self.replica = replica }
    }

    final class Node {
        let identity: DirectoryIdentity
        var disk = MemoryDisk()
        var running: Running?
        var boot: UInt64 = 0
        var stopped: ReplicaFailure?
        /// Whether the process has ended and its peers have not noticed yet.
        var isMissed = false
        var leader: MemberID?
        /// The member's disk space reports, in order. Nil means that it has space again.
        var diskFullReports: [DiskError?] = []
        var valueChecks: ValueChecks?
        /// The highest cluster version that the member's release supports.
        var clusterVersion = ClusterVersionRecord.newestVersion
        var quotaBytes: UInt64?
        var placement = MemberPlacement()
        /// The times at which the member started transfers to a preferred member.
        var preferredTransfers: [Microseconds] = []
        /// The peers that the member reported as too old.
        var tooOld: [MemberID] = []
        /// The damage that the member has found while it ran.
        var repairs: [LogError] = []
        /// The snapshots that the member has begun to write.
        var snapshotCount = 0

        init(identity: DirectoryIdentity) { self.identity = identity }

        var isRunning: Bool { running != nil && stopped == nil }
        var status: MemberStatus? { running?.replica.status }
    }

    private enum ScheduledEvent {
        case event(node: Int, boot: UInt64, ReplicaEvent)
        case gone(node: Int)
        case disk(node: Int, boot: UInt64, DiskOperation)
        case snapshot(node: Int, boot: UInt64, SnapshotJob)
        case job(node: Int, boot: UInt64, StoreJob)
        case stream(from: Int, to: Int, boot: UInt64, file: String, term: Term)
    }

    var random: Seeded
    var now: Microseconds = 1_000
    var nodes: [Node] = []
    var settings: ReplicaSettings
    /// Probability, in percent, that a frame is lost.
    var lossPercent = 0
    /// The cut links, as the positions of sender and receiver.
    var cut: Set<[Int]> = []
    private var queue: [(time: Microseconds, order: Int, happening: ScheduledEvent)] = []
    private var order = 0
    var diskFreeAt: [Microseconds]
    private(set) var responses: [RequestID: Result<[UInt8], RequestFailure>] = [:]
    /// The automatic compactions that members have requested.
    private(set) var compactions: [Compaction] = []
    private(set) var watchErrors: [WatchStreamID: EtcdError] = [:]
    private(set) var watchMessages: [WatchStreamID: [[UInt8]]] = [:]
    private var nextRequest: RequestID = 1
    /// The user who sends further requests.
    var principal: Principal?
    /// The connection that sends further requests.
    var client: ClientID = 0
    var effectCount = 0
    /// The number of frames sent so far, including lost ones, by the positions of sender and
    /// receiver.
    private(set) var frameCounts: [[Int]: Int] = [:]
    /// Called with the sender, receiver and bytes of every sent frame.
    var tap: ((Int, Int, [UInt8]) -> Void)?
    /// The duration of a snapshot transfer.
    var streamMicroseconds: Microseconds = 5_000
    /// How long a job for another thread takes.
    var jobMicroseconds: Microseconds = 3_000
    /// The time that it takes to write a snapshot.
    var snapshotMicroseconds: Microseconds = 3_000
    private(set) var streamCount = 0
    private(set) var cancelledStreamCount: Int = 0
    /// The error with which the next snapshot fails.
    var snapshotError: DiskError?
    /// The number of ranges that were too large to read directly.
    private(set) var largeRangeCount = 0
    /// The time of each request's response.
    private(set) var respondedAt: [RequestID: Microseconds] = [:]

    init(
        size: Int, seed: UInt64, settings: ReplicaSettings = TestCluster.fastSettings,
        prepare: (Node) -> Void = { _ in }
    ) throws {
        random = Seeded(seed: seed)
        self.settings = settings
        diskFreeAt = Array(repeating: 0, count: size)
        let record = MembershipRecord(
            members: (1...size).map {
                .init(id: MemberID($0), peerURLs: ["http://n\($0)"], role: .voter)
            }, removedIDs: [])
        for position in 0..<size {
            let node = Node(
                identity: DirectoryIdentity(
                    clusterID: 99, memberID: MemberID(position + 1),
                    directoryID: DirectoryID(high: 7, low: UInt64(position))))
            try RecoveredReplica.initialize(
                &node.disk, identity: node.identity, membership: record, settings: settings.log)
            prepare(node)
            nodes.append(node)
        }
        for position in 0..<size { try start(position) }
    }

    /// Settings with small segments and frequent snapshots, so that every code path runs.
    static var fastSettings: ReplicaSettings {
        var settings = ReplicaSettings()
        settings.log.segmentByteCount = 64 << 10
        settings.log.maxBatchPayloadBytes = 8 << 10
        settings.raft.maxMessageBytes = 4 << 10
        settings.snapshotEntries = 60
        settings.retainedEntries = 20
        return settings
    }

    // MARK: - Members

    /// - Parameter peers: The peers to connect to immediately, or nil for all.
    func start(_ position: Int, reaching peers: [Int]? = nil) throws {
        noteGone(position)
        let node = nodes[position]
        node.boot += 1
        node.stopped = nil
        let settings = settings(of: position)
        var recovered = try RecoveredReplica.open(
            &node.disk, identity: node.identity, limits: settings.store)
        let id = node.identity.memberID
        let boot = node.boot << 8 | id
        try recovered.begin(boot: boot, on: &node.disk)
        node.running = Running(
            Replica(
                recovered: recovered, settings: settings,
                attributes: MemberAttributes(
                    id: id, name: "n\(id)", clientURLs: ["http://c\(id)"],
                    directoryID: Array(repeating: UInt8(position), count: 16)),
                boot: boot, seed: random.next(), now: now, valueChecks: node.valueChecks))
        deliver(.start, to: position)
        for peer in peers ?? Array(nodes.indices) where peer != position {
            connect(position, peer)
        }
    }

    /// Connects a member that has just started to a peer, which may be down.
    func connect(_ position: Int, _ peer: Int) {
        let ids = [position, peer].map { nodes[$0].identity.memberID }
        guard nodes[peer].running != nil else {
            deliver(.peerProcessGone(ids[1]), to: position)
            return
        }
        introduce(peer, to: position)
        introduce(position, to: peer)
        deliver(.peerProfile(ids[1], settings(of: peer).profile), to: position)
        deliver(.peerConnected(ids[1]), to: position)
        deliver(.peerProfile(ids[0], settings(of: position).profile), to: peer)
        deliver(.peerConnected(ids[0]), to: peer)
    }

    /// Delivers a peer's record of a member's directory, as the first message on a connection.
    private func introduce(_ peer: Int, to position: Int) {
        let id = nodes[position].identity.memberID
        guard let record = nodes[peer].running?.replica.directoryRecord(of: id) else { return }
        deliver(.directoryRecord(record), to: position)
    }

    private func settings(of position: Int) -> ReplicaSettings {
        var settings = settings
        settings.supportedVersion = nodes[position].clusterVersion
        settings.minimumVersion = nodes.map(\.clusterVersion).reduce(settings.minimumVersion, min)
        settings.store.quotaBytes = nodes[position].quotaBytes ?? settings.store.quotaBytes
        settings.placement = nodes[position].placement
        return settings
    }

    /// Kills a member and cuts its power.
    func crash(_ position: Int) {
        let node = nodes[position]
        node.running = nil
        node.disk.crash(random: &random)
        // Its frames in flight arrive before its connections close.
        node.isMissed = true
        schedule(.gone(node: position), at: now + Self.longestDelayMicroseconds + 1)
    }

    /// Notifies the peers that a process has ended, unless they already know.
    private func noteGone(_ position: Int) {
        guard nodes[position].isMissed else { return }
        nodes[position].isMissed = false
        for peer in nodes.indices where nodes[peer].running != nil {
            deliver(.peerProcessGone(nodes[position].identity.memberID), to: peer)
        }
    }

    func deliver(_ event: ReplicaEvent, to position: Int) {
        let node = nodes[position]
        guard node.running != nil, node.stopped == nil else { return }
        var effects: [ReplicaEffect] = []
        node.running!.replica.handle(event, now: now, into: &effects)
        effectCount += effects.count
        for effect in effects { execute(effect, of: position) }
    }

    private func execute(_ effect: ReplicaEffect, of position: Int) {
        let node = nodes[position]
        switch effect {
        case .respond(let answers):
            for response in answers {
                responses[response.request] = .success(response.message)
                respondedAt[response.request] = now
            }
        case .readRange(let request, let range, let view):
            largeRangeCount += 1
            responses[request] = read(range, on: view)
            respondedAt[request] = now
        case .fail(let request, let failure):
            responses[request] = .failure(failure)
            respondedAt[request] = now
        case .sendPeer(let to, let frame): send(frame, from: position, to: Int(to) - 1)
        case .peerFault(_, let fault): fatalError("a peer fault: \(fault)")
        case .disk(let operation):
            // A member's disk operations run one at a time.
            let start = max(now, diskFreeAt[position])
            diskFreeAt[position] = start + .random(in: 50...800, using: &random)
            schedule(.disk(node: position, boot: node.boot, operation), at: diskFreeAt[position])
        case .watchResponse(let stream, let message):
            watchMessages[stream, default: []].append(message.bytes)
        case .watchFailed(let stream, let error): watchErrors[stream] = error
        case .writeSnapshot(let job):
            node.snapshotCount += 1
            schedule(
                .snapshot(node: position, boot: node.boot, job), at: now + snapshotMicroseconds)
        case .runStoreJob(let job):
            schedule(.job(node: position, boot: node.boot, job), at: now + jobMicroseconds)
        case .sendSnapshot(let to, let file, let term):
            streamCount += 1
            schedule(
                .stream(from: position, to: Int(to) - 1, boot: node.boot, file: file, term: term),
                at: now + streamMicroseconds)
        case .leaderChanged(let leader, _): node.leader = leader
        case .membersChanged, .corruptionAlarmChanged, .audit, .diskStalled, .behindChanged: break
        // A cancelled transfer goes on, as if its last bytes were on their way.
        case .cancelSnapshot: cancelledStreamCount += 1
        case .repairing(let error): node.repairs.append(error)
        case .repaired: break
        case .revalidate(let request):
            schedule(.event(node: position, boot: node.boot, .requests([request])), at: now)
        case .validate(let request):
            // Every value passes.
            let valid = request.validated(
                byRules: node.running!.replica.storedValidationRules().revision)
            schedule(.event(node: position, boot: node.boot, .requests([valid])), at: now)
        case .compacting(let compaction): compactions.append(compaction)
        case .transferringToPreferred: node.preferredTransfers.append(now)
        case .peerTooOld(let peer): node.tooOld.append(peer)
        case .diskSpaceChanged(let shortage): node.diskFullReports.append(shortage)
        case .stop(let failure): node.stopped = failure
        }
    }

    private func read(_ range: LargeResponse, on view: StoreView) -> Result<[UInt8], RequestFailure>
    {
        var readers = RangeReaders()
        readers.start(1, range, on: view)
        var message: [UInt8] = []
        do throws(EtcdError) {
            while let step = try readers.step(1, visits: 1_000, bytes: 1_000) {
                if case .bytes(let bytes, _) = step { message += bytes }
            }
            return .success(message)
        } catch {
            return .failure(RequestFailure(error))
        }
    }

    private static let longestDelayMicroseconds: Microseconds = 2_000

    private func send(_ frame: [UInt8], from: Int, to: Int) {
        frameCounts[[from, to], default: 0] += 1
        tap?(from, to, frame)
        guard !cut.contains([from, to]), Int.random(in: 0..<100, using: &random) >= lossPercent
        else { return }
        schedule(
            .event(
                node: to, boot: nodes[to].boot,
                .peerFrame(nodes[from].identity.memberID, frame)),
            at: now + .random(in: 100...Self.longestDelayMicroseconds, using: &random))
    }

    private func schedule(_ happening: ScheduledEvent, at time: Microseconds) {
        order += 1
        var place = queue.count
        while place > 0, queue[place - 1].time > time { place -= 1 }
        queue.insert((time, order, happening), at: place)
    }

    // MARK: - Time

    /// Processes events and timers for the given simulated time.
    func run(microseconds: Microseconds) {
        let end = now + microseconds
        while true {
            let nextTimer = nodes.indices.compactMap { position -> (Microseconds, Int)? in
                guard nodes[position].isRunning else { return nil }
                return (max(now, nodes[position].running!.replica.nextDeadline), position)
            }.min { $0 < $1 }
            let nextHappening = queue.first?.time ?? .max
            let next = min(nextTimer?.0 ?? .max, nextHappening)
            guard next <= end else { break }
            now = max(now, next)
            if nextHappening <= next {
                happen(queue.removeFirst().happening)
            } else if let nextTimer {
                deliver(.timer, to: nextTimer.1)
            }
        }
        now = end
    }

    private func happen(_ happening: ScheduledEvent) {
        switch happening {
        case .event(let position, let boot, let event):
            if nodes[position].boot == boot { deliver(event, to: position) }
        case .gone(let position): noteGone(position)
        case .disk(let position, let boot, let operation):
            guard nodes[position].boot == boot, nodes[position].running != nil else { return }
            let completion = operation.perform(on: &nodes[position].disk)
            deliver(.diskCompleted(completion), to: position)
        case .snapshot(let position, let boot, let job):
            guard nodes[position].boot == boot, nodes[position].running != nil else { return }
            let failure = snapshotError.take().map {
                SnapshotOutcome.failed(index: job.base.index, .disk($0))
            }
            deliver(.snapshotWritten(failure ?? job.run(on: &nodes[position].disk)), to: position)
        case .job(let position, let boot, let job):
            if nodes[position].boot == boot, let event = job.run() { deliver(event, to: position) }
        case .stream(let from, let to, let boot, let file, let term):
            guard nodes[from].boot == boot, nodes[from].running != nil else { return }
            stream(from: from, to: to, file: file, term: term)
        }
    }

    func stream(from: Int, to: Int, file: String, term: Term) {
        let target = nodes[to]
        var delivery = SnapshotDelivery.failed("the peer is unreachable")
        if target.running != nil, !cut.contains([from, to]) {
            let stored = StoredSnapshot(file: file, clusterID: 99, pieceBytes: .max)
            do throws(LogError) {
                let bytes = try stored.nextPiece(from: &nodes[from].disk)
                _ = try stored.nextPiece(from: &nodes[from].disk)
                let sender = nodes[from].identity.memberID
                deliver(
                    .snapshotReceived(store(bytes, on: target), from: sender, term: term), to: to)
                delivery = .delivered
            } catch {
                delivery = SnapshotDelivery(error)
            }
        }
        deliver(.snapshotSent(to: target.identity.memberID, term: term, delivery), to: from)
    }

    private func store(_ bytes: [UInt8], on node: Node) -> LoadedSnapshot {
        do {
            let incoming = IncomingSnapshot(clusterID: 99, limits: settings.store)
            try incoming.append(bytes, on: &node.disk)
            return try #require(try incoming.finish(on: &node.disk))
        } catch {
            fatalError("cannot store a received snapshot: \(error)")
        }
    }

    // MARK: - Clients

    func call(
        _ kind: ClientRequest.Kind, _ body: [UInt8], timeout: Microseconds? = nil, on position: Int
    ) -> RequestID {
        nextRequest += 1
        var request = ClientRequest(
            id: nextRequest, kind: kind, body: body, principal: principal,
            timeoutMicroseconds: timeout)
        request.client = client
        deliver(.requests([request]), to: position)
        return nextRequest
    }

    func put(
        _ key: String, _ value: String, lease: Int64 = 0, timeout: Microseconds? = nil,
        on position: Int
    ) -> RequestID {
        var request = PutRequest()
        request.key = Array(key.utf8)[...]
        request.value = Array(value.utf8)[...]
        request.lease = lease
        var body: [UInt8] = []
        request.encode(into: &body)
        return call(.put, body, timeout: timeout, on: position)
    }

    func get(_ key: String, timeout: Microseconds? = nil, on position: Int) -> RequestID {
        var request = RangeRequest()
        request.key = Array(key.utf8)[...]
        var body: [UInt8] = []
        request.encode(into: &body)
        return call(.range, body, timeout: timeout, on: position)
    }

    /// Grants a lease, waits for the response, and returns the lease ID.
    func grant(seconds: Int64, on position: Int) throws -> Int64 {
        var grant = LeaseGrantRequest()
        grant.ttl = seconds
        var body: [UInt8] = []
        grant.encode(into: &body)
        let request = call(.leaseGrant, body, on: position)
        run(microseconds: 50_000)
        return Self.integer(2, in: try responses[request]!.get())!
    }

    func leaseCall(
        _ kind: ClientRequest.Kind, _ lease: Int64, timeout: Microseconds? = nil, on position: Int
    ) -> RequestID {
        var request = LeaseKeepAliveRequest()
        request.id = lease
        var body: [UInt8] = []
        request.encode(into: &body)
        return call(kind, body, timeout: timeout, on: position)
    }

    /// Returns an integer field of a protobuf message.
    static func integer(_ field: UInt32, in message: [UInt8]) -> Int64? {
        var reader = WireReader(message[...])
        while let tag = try? reader.nextTag() {
            if tag.fieldNumber == field { return try? reader.readInt64(tag) }
            try? reader.skip(tag)
        }
        return nil
    }

    func watch(
        _ key: String, to rangeEnd: [UInt8] = [0], from revision: Int64 = 0, stream: WatchStreamID,
        on position: Int
    ) {
        var create = WatchCreateRequest()
        create.key = Array(key.utf8)[...]
        create.rangeEnd = rangeEnd[...]
        create.startRevision = revision
        var inner: [UInt8] = []
        create.encode(into: &inner)
        var body: [UInt8] = []
        WireWriter.appendBytes(1, inner[...], to: &body)
        deliver(.watch(stream, body, principal), to: position)
    }

    /// Returns the keys of all events that a stream has received, in order.
    func watchedKeys(_ stream: WatchStreamID) -> [String] {
        (watchMessages[stream] ?? []).flatMap { message -> [String] in
            var keys: [String] = []
            var reader = WireReader(message[...])
            while let tag = try? reader.nextTag() {
                guard tag.fieldNumber == 11, let event = try? reader.readBytes(tag) else {
                    try? reader.skip(tag)
                    continue
                }
                keys.append(Self.key(inEvent: event))
            }
            return keys
        }
    }

    private static func key(inEvent event: ArraySlice<UInt8>) -> String {
        var reader = WireReader(event)
        while let tag = try? reader.nextTag() {
            if tag.fieldNumber == 2, let pair = try? reader.readBytes(tag) {
                var inner = WireReader(pair)
                while let field = try? inner.nextTag() {
                    if field.fieldNumber == 1, let key = try? inner.readBytes(field) {
                        return String(decoding: key, as: UTF8.self)
                    }
                    try? inner.skip(field)
                }
            }
            try? reader.skip(tag)
        }
        return ""
    }

    /// The single value in a range response; nil when there is none.
    static func value(in message: [UInt8]) -> String? {
        guard var reader = Optional(WireReader(message[...])) else { return nil }
        while let tag = try? reader.nextTag() {
            guard tag.fieldNumber == 2, let pair = try? reader.readBytes(tag) else {
                try? reader.skip(tag)
                continue
            }
            var inner = WireReader(pair)
            while let field = try? inner.nextTag() {
                if field.fieldNumber == 5, let bytes = try? inner.readBytes(field) {
                    return String(decoding: bytes, as: UTF8.self)
                }
                try? inner.skip(field)
            }
        }
        return nil
    }

    var leaderPosition: Int? {
        nodes.indices.first { nodes[$0].status?.isLeader ?? false }
    }

    func succeeded(_ request: RequestID) -> Bool {
        if case .success? = responses[request] { return true }
        return false
    }
}
