import KVClient
import KVDiscovery
import Logging
import MartletConsulRecords
import MartletTextDecoding
import NIOCore
import Synchronization

/// Declares the keys of this node and its instances to a `KeyReconciler`, and settles conflicts
/// with other nodes over instance IDs.
///
/// Each agent registers its instances on one lease, so they expire if the machine is lost. A
/// restarted agent resumes the saved lease, and keeps the previous keys until all definitions are
/// loaded, so clients see no gap. If another node already has an instance's ID, the agent registers
/// it as `ID@NODE` instead of overwriting that node's record.
///
/// A cloned machine has a copy of the saved lease ID. Two agents on one lease would delete each
/// other's keys, so an agent that finds another machine using its lease takes a new one, and leaves
/// the old one unrevoked.
final class Registrar: Sendable {
    typealias QualifiedID = ServiceDefinition.QualifiedID

    private let client: KVClient
    private let keys: InstanceKeys
    private let machine: ServiceDefinition.Machine
    private let leaseFile: LeaseStateFile
    private let log: Logger
    private let reconciler: KeyReconciler
    private let local: Mutex<LocalInstances>
    private let ttlSeconds: Int64
    private let hasDroppedPrevious: Atomic<Bool> = Atomic(false)

    /// Creates a registrar. Call `run` to start it.
    init(_ client: KVClient, _ settings: AgentSettings, log: Logger) {
        let keys: InstanceKeys = settings.instances
        let file = LeaseStateFile(
            path: settings.stateDirectory + "/lease", node: settings.machine.node)
        let savedLease: Int64? = file.read()
        self.client = client
        self.keys = keys
        self.log = log
        machine = settings.machine
        ttlSeconds = settings.ttlSeconds
        leaseFile = file
        local = Mutex(LocalInstances(node: machine.node, keys: keys))
        reconciler = KeyReconciler(
            client, ttlSeconds: settings.ttlSeconds, savedLease: savedLease,
            isManaged: { $0.starts(with: keys.prefix.utf8) && !$0.starts(with: ConsulKeys.agents) },
            report: { event in
                Self.report(event, keys, file, log)
                if case .leaseActive(let id, _) = event, id != savedLease {
                    file.save(requestedTTLSeconds: settings.ttlSeconds)
                }
            })
    }

    /// Renews the lease and keeps the keys up to date until the task is cancelled.
    ///
    /// - Parameter recalled: receives the instances that this agent had registered before its
    ///   restart.
    func run(recalled: @escaping @Sendable ([ServiceInstance]) async -> Void) async {
        async let overrides: Void = followOverrides()
        let savedLease: Int64? = leaseFile.read()
        if let name = leaseFile.otherNode {
            log.warning(
                "--state was saved by another node, whose lease, drains and weights stay with it",
                metadata: ["node": "\(name)"])
        }
        async let revocation: Void = revokeReplacedLease()
        reconciler.declare([])
        await reconciler.run { pairs in
            var previous: [ServiceInstance] = pairs.compactMap(instance)
            // A lease file of an earlier release names no node, so only the lease's keys show
            // whether it was copied from another machine.
            if previous.contains(where: { !["", machine.node].contains($0.node) }) {
                leaveSharedLease(status.lease)
                previous = []
            } else if status.lease == savedLease,
                previous.isEmpty || previous.contains(where: hasOtherAddress)
            {
                local.withLock { $0.possiblySharedLease = savedLease }
            }
            if let savedLease, status.lease == savedLease { await applyTTL(to: savedLease) }
            await recalled(local.withLock { local in previous.map { local.inherit($0) } })
            update { $0.hasReadPrevious = true }
        }
        await overrides
        await revocation
    }

    /// A lease keeps the TTL that it was granted with, so another TTL needs another lease.
    private func applyTTL(to lease: Int64) async {
        var previous: Int64? = leaseFile.requestedTTLSeconds
        if previous == nil { previous = try? await client.leaseKeepAlive(lease).ttl }
        guard let previous, previous != ttlSeconds else { return }
        log.notice("--ttl has changed from \(previous)s, so the agent takes a new lease")
        // If this machine is a clone, the original may still use the lease, so do not revoke it.
        guard local.withLock({ $0.possiblySharedLease }) != lease else {
            return reconciler.abandon(lease: lease)
        }
        local.withLock { $0.replacedLease = lease }
        reconciler.replace(lease: lease)
    }

    /// Ends the previous lease once the keys have moved. After a failure, it expires instead.
    private func revokeReplacedLease() async {
        let settled: KeyReconciler.Status? = await reconciler.firstStatus { _ in
            local.withLock { $0.isReady && $0.isComplete == true } && status.isSettled
        }
        guard settled != nil, status.rejections.isEmpty,
            let lease = local.withLock({ $0.replacedLease })
        else { return }
        _ = try? await client.leaseRevoke(lease)
    }

    /// Revokes the lease after `run`, which deregisters all instances at once.
    func deregisterAll() async throws(KVClientError) {
        try await reconciler.end()
        leaseFile.remove()
    }

    // MARK: - Declarations

    /// Registers the instances that have changed, and deregisters those that are nil.
    ///
    /// - Parameter isComplete: false if there may be more instances. Registrations from before a
    ///   restart are then kept.
    func publish(_ changes: [QualifiedID: ServiceInstance?], isComplete: Bool) {
        update { local in
            for (place, instance) in changes { local.set(instance, at: place) }
            local.isComplete = isComplete
        }
    }

    /// Notes that each check of an instance has passed at this time or later.
    func notePass(of place: QualifiedID, since time: ContinuousClock.Instant) {
        if local.withLock({ $0.notePass(of: place, since: time) }) { update { _ in } }
    }

    /// Sets the node's record. It is written before the instances, so that readers never see an
    /// instance without its node's metadata.
    func publish(_ record: NodeRecord) {
        let key: [UInt8] = Array(NodeRecord.key(of: machine.node, keys).utf8)
        reconciler.declare([(key, KeyDeclaration(record.bytes, isAuxiliary: true))])
    }

    private func followOverrides() async {
        var overrides = OverrideTable(keys: keys)
        for await change in client.followForever(keys.overridesPrefix, log: log) {
            // Missing permission to read overrides must not prevent registration.
            if case .interrupted(let error) = change, error.kind != .refused(.permissionDenied) {
                continue
            }
            overrides.take(change)
            update { $0.overrides = overrides }
        }
    }

    private func update(_ change: (inout LocalInstances) -> Void) {
        local.withLock { local in
            change(&local)
            guard local.isReady else { return }
            let changes: [(old: LocalInstances.Record?, new: LocalInstances.Record?)] =
                local.takeChanges()
            let new: [([UInt8], KeyDeclaration?)] = changes.compactMap(\.new).flatMap(declarations)
            let kept: Set<[UInt8]> = Set(new.map(\.0))
            let old: [[UInt8]] = changes.compactMap(\.old).flatMap(declarations).map(\.0)
            reconciler.declare(old.filter { !kept.contains($0) }.map { ($0, nil) } + new)
            if local.isComplete == true, !hasDroppedPrevious.exchange(true, ordering: .relaxed) {
                reconciler.dropInheritedKeys()
            }
        }
    }

    private func declarations(of record: LocalInstances.Record) -> [([UInt8], KeyDeclaration?)] {
        let own = KeyDeclaration(
            InstanceRecord.bytes(of: record.instance), replacing: key(of: record, isOpposite: true)
        ) { [unowned self] (rivals) throws(KVClientError) in try await claim(record, from: rivals) }
        // These follow the record, which must be out of service first.
        let ended = KeyDeclaration(nil, isLeased: false) { $0.allSatisfy(ExitDrain.matches) }
        let drains: [([UInt8], KeyDeclaration?)] = record.endedDrains.map {
            (Array(keys.overrideKey(.drain, service: record.instance.service, id: $0).utf8), ended)
        }
        guard let isOwner = record.isOwner else { return [(key(of: record), own)] + drains }
        let owner = KeyDeclaration(
            isOwner ? OverrideOwner.value(machine.node) : nil, isLeased: false, isAuxiliary: true
        ) { _ in true }
        return [(key(of: record), own), (ownerKey(of: record), owner)] + drains
    }

    /// - Parameter isOpposite: true for the key that it has after entering or leaving service.
    private func key(of record: LocalInstances.Record, isOpposite: Bool = false) -> [UInt8] {
        let isInService: Bool = record.instance.status.isInService != isOpposite
        return Array(
            keys.key(
                service: record.instance.service, id: record.storedID, isInService: isInService
            )
            .utf8)
    }

    private func ownerKey(of record: LocalInstances.Record) -> [UInt8] {
        Array(
            OverrideOwner.key(service: record.instance.service, id: record.instance.id, keys).utf8)
    }

    // MARK: - Other nodes

    /// Takes an update of the instances prefix. A clone learns from it that the original is alive.
    func observe(_ update: RangeUpdate) {
        let lease: Int64 = status.lease
        if case .changes(let events, _) = update,
            local.withLock({ $0.possiblySharedLease }) == lease,
            events.lazy.filter({ $0.kv.lease == lease }).compactMap({ self.instance($0.kv) })
                .contains(where: hasOtherAddress)
        {
            leaveSharedLease(lease)
        }
        if local.withLock({ $0.observe(update) }) { self.update { _ in } }
        reconciler.observe(update)
    }

    private func hasOtherAddress(_ instance: ServiceInstance) -> Bool {
        !["", machine.address].contains(instance.nodeAddress)
    }

    private func leaveSharedLease(_ lease: Int64) {
        log.warning(
            "another machine uses this agent's lease, so it takes a new one; give each clone its own --node"
        )
        reconciler.abandon(lease: lease)
    }

    private func instance(_ pair: Etcd.KeyValue) -> ServiceInstance? {
        keys.place(of: String(untrusted: pair.key)).flatMap {
            try? InstanceReader.read($0, value: Array(pair.value))
        }
    }

    /// Returns whether a record may take its ID, and otherwise gives it another.
    private func claim(_ record: LocalInstances.Record, from rivals: [Etcd.KeyValue])
        async throws(KVClientError) -> Bool
    {
        let place = QualifiedID(service: record.instance.service, id: record.instance.id)
        let qualified: String = OverrideOwner.qualified(record.storedID, node: machine.node)
        let original: Int64? = local.withLock { $0.possiblySharedLease }
        var isTaken: Bool =
            rivals.contains { $0.lease == original }
            || rivals.compactMap(instance).contains {
                $0.node != machine.node || $0.address != record.instance.address
            }
        if isTaken {
            log.warning(
                "another node has an instance with this ID; registering under a different ID",
                metadata: ["key": "\(String(untrusted: key(of: record)))", "id": "\(qualified)"])
        } else if rivals.isEmpty, record.mayShareID {
            isTaken = try await isReserved(record)
        }
        update { isTaken ? $0.giveUp(record.storedID, of: place, to: rivals) : $0.claim(place) }
        return !isTaken
    }

    /// Whether an override keeps the instance from taking its plain ID, which is free.
    private func isReserved(_ record: LocalInstances.Record) async throws(KVClientError) -> Bool {
        var overrides: OverrideTable {
            local.withLock { $0.overrides } ?? OverrideTable(keys: keys)
        }
        var owner: Etcd.KeyValue?
        do throws(KVClientError) {
            owner = try await client.get(ownerKey(of: record))
            // An owner that was absent when its override was removed has left its key behind.
            if let owner, overrides[record.instance.service, record.instance.id].isEmpty {
                _ = try await client.commit(
                    KVTransaction(if: [.unchanged(owner)], then: [.delete(.key(Array(owner.key)))]))
            }
        } catch {
            guard error.isRejectionOfKey else { throw error }
        }
        return OverrideOwner.requiresQualifiedID(
            record.instance, owner: owner.map { Array($0.value) }, overrides)
    }

    // MARK: - Status

    var status: KeyReconciler.Status { reconciler.status }

    /// Whether the registrations from before a restart have been read.
    var hasReadPrevious: Bool { local.withLock { $0.hasReadPrevious } }

    /// The instances that are in the store, as they were published.
    var registered: [ServiceInstance] {
        local.withLock { $0.records }.values.filter { reconciler.isStored(key(of: $0)) }
            .map(\.published)
    }

    /// The override that an instance has from another of its IDs.
    func adoptedOverride(of instance: ServiceInstance) -> InstanceOverride {
        let place = QualifiedID(service: instance.service, id: instance.id)
        return local.withLock { $0.records[place]?.adopted } ?? InstanceOverride()
    }

    /// The records that the store rejects.
    var errors: [DefinitionError] {
        status.rejections.sorted { $0.key.lexicographicallyPrecedes($1.key) }
            .compactMap { Self.rejection(of: $0.key, keys, $0.value.cause) }
    }

    /// Waits until the store has what was published, and returns the number of writes so far; nil
    /// if the store is unavailable or the deadline passes.
    func awaitRegistration(until deadline: NIODeadline) async -> Int? {
        @Sendable func writeCount() -> Int? {
            guard local.withLock({ $0.isReady }) else { return nil }
            let status: KeyReconciler.Status = status
            return status.isSettled ? status.writeCount : nil
        }
        if let count = writeCount() { return count }
        return await withTimeout(.nanoseconds((deadline - .now()).nanoseconds)) { [reconciler] in
            let status: KeyReconciler.Status? = await reconciler.firstStatus {
                $0.failure != nil || writeCount() != nil
            }
            return status?.failure == nil ? reconciler.status.writeCount : nil
        } ?? nil
    }

    /// Nil for a key that registration does not depend on.
    private static func rejection(of key: [UInt8], _ keys: InstanceKeys, _ cause: String)
        -> DefinitionError?
    {
        let name = String(untrusted: key)
        guard keys.place(of: name) != nil else { return nil }
        return DefinitionError(file: name, cause: "the store rejects this registration: \(cause)")
    }

    private static func report(
        _ event: KeyReconciler.Event, _ keys: InstanceKeys, _ file: LeaseStateFile, _ log: Logger
    ) {
        switch event {
        case .leaseActive(let id, _):
            file.save(id, log)
            log.notice("the lease is active", metadata: ["lease": "\(String(id, radix: 16))"])
        case .renewalFailed(let error), .failed(let error):
            log.warning("cannot write to the store; retrying", metadata: ["cause": "\(error)"])
        case .recovered: log.notice("the store accepts writes again")
        case .leaseOverdue: log.error("not registered: the lease was not renewed in time")
        case .leaseLost:
            log.warning("the lease expired or was revoked; registering all instances again")
        case .rejected(let key, let error):
            if let fault = rejection(of: key, keys, "\(error)") { return log.error("\(fault)") }
            let consequence: String =
                key.starts(with: keys.nodesPrefix.utf8)
                ? "other agents lack this node's current metadata and checks"
                : "the override may pass to another node with this instance ID"
            log.warning("cannot store \(String(untrusted: key)), so \(consequence): \(error)")
        case .yielded(let key):
            log.warning(
                "another client has overwritten this node's record; give each agent its own --node",
                metadata: ["key": "\(String(untrusted: key))"])
        case .repaired(let key):
            log.notice("a key is stored again", metadata: ["key": "\(String(untrusted: key))"])
        }
    }
}
