import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// The work that kvserver does around a replica: starting, joining, exchanging restore records and
/// executing effects.
extension RestoreRun {
    func start(_ machine: Machine) throws {
        machine.isUp = true
        drawFault(on: machine)
        let owner = try DirectoryOwner(of: &machine.disk)
        var identity: DirectoryIdentity? = owner.identity
        let record: RestoreRecord? = owner.restore
        if let record, record.phase == .yielded {
            try record.setFilesAside(on: &machine.disk)
            identity = nil
        }
        guard let identity else { return survey(from: machine, previous: record) }
        guard record != nil || machine.servesSource else {
            throw Violation("RestoreSafety", "a data directory has no restore record")
        }
        log(machine, "starts in cluster \(identity.clusterID)")
        if record?.isFounder == false { check.follows(identity.clusterID, at: machine.position) }
        var recovered = try RecoveredReplica.open(
            &machine.disk, identity: identity, limits: settings.store)
        let boot = random.next()
        try recovered.begin(boot: boot, on: &machine.disk)
        let attributes = MemberAttributes(
            id: identity.memberID, name: "n\(machine.position)", clientURLs: [],
            directoryID: Array(repeating: 1, count: 16))
        machine.process = Process(
            Replica(
                recovered: recovered, settings: settings, attributes: attributes, boot: boot,
                seed: random.next(), now: now),
            record.map {
                RestoreSession(
                    $0, startupDeadline: now + settings.raft.electionTimeoutMicroseconds,
                    superseding: fences(machine) ? Self.sourceClusterID : nil)
            })
        if let fence = try Fence.load(from: &machine.disk, identity: identity) {
            try deliver(.fenced(notice: fence.notice), to: machine)
        }
        try step(.poll, on: machine)
        try deliver(.start, to: machine)
        try poll(machine)
    }

    private func poll(_ machine: Machine) throws {
        let record: RestoreRecord? = try step(.poll, on: machine)
        guard let process = machine.process else { return }
        for other in machines where other.servesSource && fences(machine) {
            fence(other, from: machine, in: process.replica.identity.clusterID)
        }
        for index in process.session?.arbiter.membersToAsk ?? [] {
            if machines[index].servesSource { askForCluster(machines[index], from: machine) }
            ask(machines[index], .record(record!, from: machine.position), from: machine) {
                try self.step(.record($0, from: index), on: machine)
            }
        }
        try updateLinks(of: machine, process)
        drawFault(on: machine)
        schedule(on: machine, in: random.draw(0...Self.tick)) { try self.drawWrite(on: machine) }
        schedule(on: machine, in: Self.tick) { try self.poll(machine) }
    }

    @discardableResult
    private func step(_ input: RestoreSession.Input, on machine: Machine) throws -> RestoreRecord? {
        guard let process = machine.process else { return nil }
        let record = try process.session?.step(
            input, replica: &process.replica, disk: &machine.disk, now: now)
        if let durable = process.session?.durable, durable.phase == .yielded {
            log(machine, "yields")
            try check.yielded(durable.clusterID)
            restart(machine, in: 10_000)
        }
        return record
    }

    private func ask(
        _ other: Machine, _ input: RestoreSession.Input, from machine: Machine,
        _ received: @escaping (RestoreRecord) throws -> Void
    ) {
        let boot = machine.boot
        send(from: machine, to: other) { [self] in
            guard let record = try step(input, on: other), machine.boot == boot else { return }
            send(from: other, to: machine) { try received(record) }
        }
    }

    private func askForCluster(_ other: Machine, from machine: Machine) {
        let boot: UInt64 = machine.boot
        send(from: machine, to: other) { [self] in
            guard machine.boot == boot else { return }
            send(from: other, to: machine) { [self] in
                let input = RestoreSession.Input.cluster(Self.sourceClusterID, from: other.position)
                guard let record = try step(input, on: machine) else { return }
                check.reachedSource(from: machine.position, in: record.clusterID)
            }
        }
    }

    /// Whether the machine was restored with `--fence`.
    private func fences(_ machine: Machine) -> Bool {
        check.fencesSource && check.sources[machine.position] != nil
    }

    private func fence(_ other: Machine, from machine: Machine, in cluster: UInt64) {
        guard !check.fenced.contains(other.position) else { return }
        send(from: machine, to: other) { [self] in
            let fence = Fence(clusterID: Self.sourceClusterID, successorClusterID: cluster)
            try deliver(.fenced(notice: fence.notice), to: other)
            try fence.save(to: &other.disk)
            log(other, "is fenced")
            check.fenced.insert(other.position)
        }
    }

    // MARK: - Joining

    private func survey(from machine: Machine, previous: RestoreRecord?) {
        var sides: [RestoreRecord] = []
        var input = RestoreSession.Input.poll
        if let previous, previous.phase == .yielded {
            input = .record(previous, from: machine.position)
        }
        for other in machines where other !== machine {
            ask(other, input, from: machine) { sides.append($0) }
        }
        schedule(on: machine, in: roundTrip) { [self] in
            if let side = RestoreRecord.sideToJoin(among: sides, previous: previous) {
                join(side, machine, previous: previous)
            }
            schedule(on: machine, in: roundTrip + Self.tick) {
                self.survey(from: machine, previous: previous)
            }
        }
    }

    private func join(_ side: RestoreRecord, _ machine: Machine, previous: RestoreRecord?) {
        guard let host = self.machine(running: side.memberID),
            let members = host.process?.replica.status.members
        else { return }
        let identity = identity(of: machine, in: side.clusterID)
        let membership = MembershipRecord(
            members: members.map { .init(id: $0.id, peerURLs: $0.peerURLs, role: $0.role) },
            removedIDs: [])
        ask(host, .admission(clusterID: side.clusterID, member: identity.memberID), from: machine) {
            [self] record in
            try record.inherited(by: identity.memberID, previous: previous).save(to: &machine.disk)
            try RecoveredReplica.initialize(
                &machine.disk, identity: identity, membership: membership, isJoining: true,
                settings: settings.log)
            try check.joined(side.clusterID, by: machine.position)
            restart(machine, in: 1_000)
        }
    }

    // MARK: - Replicas

    private func machine(running member: MemberID) -> Machine? {
        let machine = machines[Int(member % Self.clusterIDStep)]
        return machine.process?.replica.id == member ? machine : nil
    }

    private func updateLinks(of machine: Machine, _ process: Process) throws {
        for other in machines where other !== machine {
            let id = process.replica.identity.clusterID + UInt64(other.position)
            if self.machine(running: id) == nil || !canReach(machine, other) {
                if process.connected.remove(id) != nil {
                    try deliver(.peerDisconnected(id), to: machine)
                }
            } else if process.connected.insert(id).inserted {
                try deliver(.peerProfile(id, settings.profile), to: machine)
                try deliver(.peerConnected(id), to: machine)
            }
        }
    }

    func deliver(_ event: ReplicaEvent, to machine: Machine) throws {
        guard let process = machine.process, !machine.disk.hasLostPower else { return }
        var effects: [ReplicaEffect] = []
        process.replica.handle(event, now: now, into: &effects)
        try check.observe(hasLeader: process.replica.leader != nil, at: machine.position)
        for effect in effects { try execute(effect, on: machine, process) }
    }

    private func execute(_ effect: ReplicaEffect, on machine: Machine, _ process: Process) throws {
        let identity = process.replica.identity
        switch effect {
        case .respond(let responses):
            for response in responses {
                try received(response, from: machine, in: identity.clusterID)
            }
        case .sendPeer(let peer, let frame):
            guard let other = self.machine(running: peer) else { return }
            send(from: machine, to: other) {
                try self.deliver(.peerFrame(identity.memberID, frame), to: other)
            }
        case .disk(let operation):
            process.diskFreeAt = max(now, process.diskFreeAt) + random.draw(100...20_000)
            schedule(on: machine, in: process.diskFreeAt - now) {
                try self.deliver(.diskCompleted(operation.perform(on: &machine.disk)), to: machine)
            }
        case .writeSnapshot(let job):
            schedule(on: machine, in: 3_000) {
                try self.deliver(.snapshotWritten(job.run(on: &machine.disk)), to: machine)
            }
        case .runStoreJob(let job):
            if let event = job.run() {
                schedule(on: machine, in: 3_000) { try self.deliver(event, to: machine) }
            }
        case .sendSnapshot(let peer, let file, let term):
            try sendSnapshot(file, term: term, from: machine, identity, to: peer)
        case .stop(let failure): throw failure
        // The other effects concern clients and operators, which `SimulationRun` covers.
        default: break
        }
    }

    private func sendSnapshot(
        _ file: String, term: Term, from machine: Machine, _ identity: DirectoryIdentity,
        to peer: MemberID
    ) throws {
        var succeeded = false
        if let other = self.machine(running: peer), let size = try machine.disk.byteCount(of: file)
        {
            let bytes = try machine.disk.read(file, offset: 0, byteCount: size)
            send(from: machine, to: other) { [self] in
                try other.disk.remove(SnapshotName.incoming)
                try other.disk.write(SnapshotName.incoming, offset: 0, bytes: bytes)
                try other.disk.sync(SnapshotName.incoming)
                try other.disk.rename(SnapshotName.incoming, to: file)
                try other.disk.syncDirectory()
                let snapshot = try LoadedSnapshot.load(
                    file, from: &other.disk, clusterID: identity.clusterID, limits: settings.store)
                succeeded = true
                try deliver(
                    .snapshotReceived(snapshot, from: identity.memberID, term: term), to: other)
            }
        }
        schedule(on: machine, in: roundTrip) {
            let delivery: SnapshotDelivery = succeeded ? .delivered : .failed("it did not arrive")
            try self.deliver(.snapshotSent(to: peer, term: term, delivery), to: machine)
        }
    }
}
