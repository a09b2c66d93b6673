import EtcdMessages
import EtcdWire
import KVClient
import KVDiscovery
import Logging
import NIOCore

/// Keeps this node's instances registered in the store, under one lease that is renewed while the
/// agent runs.
package actor Registrar {
    /// The status of registration.
    package enum Condition: Equatable, Sendable {
        /// No request has completed yet.
        case starting
        case active
        /// Requests are failing. Existing registrations remain until the lease expires.
        case waiting(String)
    }

    /// The interval between retries while writes fail.
    private static let retryInterval = Duration.seconds(1)
    /// The delay before a changed key is restored. Two agents that claim the same key would
    /// otherwise overwrite each other continuously.
    private static let repairDelay = Duration.seconds(5)
    /// The interval between retries of a record that the store rejects.
    private static let rejectionRetryInterval = Duration.seconds(5)

    private let client: KVClient
    private let keys: InstanceKeys
    private let leaseFile: LeaseStateFile
    private let ttlSeconds: Int64
    private let log: Logger
    private var registration = RegistrationState()
    private var auxiliary = AuxiliaryKeys()
    /// Nil until it is published.
    private var nodeRecord: AuxiliaryKeys.Write?
    /// The arguments of the last `publish`.
    private var published: (instances: [ServiceInstance], areAll: Bool)?
    /// Nil until the overrides are read. Registering earlier would put a drained instance back in
    /// service.
    private var overrides: OverrideTable?
    /// The IDs that were changed because another node has an instance with the same ID.
    private var changedIDs: [String: String] = [:]
    /// The agent's current lease; 0 until it has one.
    package private(set) var leaseID: Int64 = 0
    /// Whether the registrations from before a restart have been read.
    private(set) var hasReadPrevious = false
    package private(set) var condition = Condition.starting
    private let wakeups = Wakeups()
    /// Fires when a round of writes has finished or failed.
    private var roundEnded: ChangeSignal = ChangeSignal()
    private var stepCount: Int = 0
    /// True from a round that has left nothing to write until the next change.
    private var isIdle: Bool = false

    /// Creates a registrar. Call `run` to start it.
    ///
    /// - Parameters:
    ///   - leaseFile: saves the lease ID, so that a restart of the agent does not deregister
    ///     anything.
    ///   - ttlSeconds: the TTL of the lease.
    package init(
        _ client: KVClient, _ keys: InstanceKeys, leaseFile: LeaseStateFile, ttlSeconds: Int64,
        log: Logger
    ) {
        self.client = client
        self.keys = keys
        self.leaseFile = leaseFile
        self.ttlSeconds = ttlSeconds
        self.log = log
    }

    /// The instances that are in the store, as they were published.
    package var registered: [ServiceInstance] { registration.registered.map(\.withoutOverride) }

    /// The records that the store rejects.
    var errors: [DefinitionError] {
        registration.rejections.map { rejectionError($0.instance, $0.cause) }
    }

    private func rejectionError(_ instance: ServiceInstance, _ cause: String) -> DefinitionError {
        DefinitionError(
            file: keys.key(
                service: instance.service, id: storedID(instance),
                isInService: instance.status.isInService),
            cause: "the store rejects this registration: \(cause)")
    }

    /// Sets the instances to register.
    ///
    /// - Parameter isComplete: false if there may be more instances. Registrations from before a
    ///   restart are then kept.
    package func publish(_ instances: [ServiceInstance], isComplete: Bool) {
        published = (instances, isComplete)
        updateDesired()
    }

    /// Sets the node's record. It is written before the instances, so that readers never see an
    /// instance without its node's metadata.
    func publish(_ record: NodeRecord, of node: String) {
        nodeRecord = AuxiliaryKeys.Write(
            key: NodeRecord.key(of: node, keys), value: record.bytes, isLeased: true,
            purpose:
                "other agents lack this node's metadata, and list it only while it has services"
        )
        wake()
    }

    /// Records reflect overrides for readers that are unaware of them, such as gRPC's resolver.
    private func updateDesired() {
        guard let published, let overrides else { return }
        registration.setDesired(
            published.instances.map { $0.applying(overrides[$0.service, storedID($0)]) },
            isComplete: published.areAll)
        wake()
    }

    private func followOverrides() async {
        for await update in client.followForever(keys.overridesPrefix, log: log) {
            // Missing permission to read overrides must not prevent registration.
            if case .interrupted(let error) = update, error.isRetryable { continue }
            if overrides == nil { overrides = OverrideTable(keys: keys) }
            overrides?.take(update)
            updateDesired()
        }
    }

    /// Restores this agent's keys if the watch events show that another client changed them.
    package func handleEvents(_ events: [Etcd.Event]) async {
        for event in events where event.type == .delete && event.kv.keyText == nodeRecord?.key {
            auxiliary.lost(event.kv.keyText)
            wake()
        }
        let suspects = events.filter { event in
            guard event.type == .delete || event.kv.lease != leaseID else { return false }
            return ownInstance(at: event.kv.keyText) != nil
        }
        guard !suspects.isEmpty else { return }
        try? await Task.sleep(for: Self.repairDelay)
        for event in suspects {
            // After the delay, the agent's own writes have completed and can be ruled out.
            let key = event.kv.keyText
            guard let instance = ownInstance(at: key) else { continue }
            do {
                guard try await client.get(key)?.lease != leaseID else { continue }
            } catch {
                continue
            }
            log.warning(
                "another client changed a local instance's key; restoring it",
                metadata: ["key": "\(key)"])
            registration.lost(service: instance.service, id: instance.id)
        }
        wake()
    }

    /// The registered instance that belongs under a key.
    private func ownInstance(at key: String) -> ServiceInstance? {
        guard let place = keys.place(of: key) else { return nil }
        // A stored ID is the instance's own, or that followed by `@` and more.
        let ends: [String.Index] =
            place.id.indices.filter { place.id[$0] == "@" } + [place.id.endIndex]
        return ends.compactMap {
            registration.stored[.init(service: place.service, id: String(place.id[..<$0]))]
        }.first {
            storedID($0) == place.id && $0.status.isInService == place.isInService
        }
    }

    // MARK: - The lease

    /// Reads the instances attached to the lease from before a restart. No key is written until
    /// this has succeeded.
    private func readPrevious() async throws(KVClientError) -> [ServiceInstance] {
        let id = leaseID
        var instances: [ServiceInstance] = []
        let lease = try await client.leaseTimeToLive(id, keys: true)
        for key in lease.keys {
            guard let pair = try await client.get(Array(key)),
                let place = keys.place(of: pair.keyText),
                var instance = try? InstanceReader.read(place, value: Array(pair.value))
            else { continue }
            let ending = "@\(instance.node)"
            if place.id.hasSuffix(ending) {
                instance.id.removeLast(ending.count)
                changedIDs["\(place.service)/\(instance.id)"] = place.id
            }
            instances.append(instance)
        }
        // The lease may have expired meanwhile.
        guard id == leaseID else { return [] }
        registration.restore(instances)
        hasReadPrevious = true
        updateDesired()
        return instances.map(\.withoutOverride)
    }

    /// Renews the lease and keeps the keys up to date until the task is cancelled.
    ///
    /// - Parameter recalled: receives the instances that this agent had registered before its
    ///   restart.
    package func run(recalled: @escaping @Sendable ([ServiceInstance]) async -> Void) async {
        let session = LeaseSession(client, ttlSeconds: ttlSeconds) { state in
            Task { await self.sessionChanged(state) }
        } register: { (_, lease) throws(KVClientError) in
            await self.begin(lease)
        }
        await withTaskGroup { group in
            group.addTask { await self.maintain(session) }
            group.addTask { await self.followOverrides() }
            group.addTask { await self.reconcile(recalled) }
            group.addTask { await self.retryRejected() }
        }
    }

    private func retryRejected() async {
        while (try? await Task.sleep(for: Self.rejectionRetryInterval)) != nil {
            guard auxiliary.retryRejected() || !registration.rejections.isEmpty else { continue }
            registration.retryRejected()
            wake()
        }
    }

    private func maintain(_ session: LeaseSession) async {
        var isStarted = false
        while !Task.isCancelled {
            do {
                if !isStarted {
                    if let id = leaseFile.read() {
                        try await session.resume(id)
                    } else {
                        try await session.start()
                    }
                    isStarted = true
                }
                try await session.run()
            } catch {
                guard !Task.isCancelled else { return }
                fail(error)
                try? await Task.sleep(for: Self.retryInterval)
            }
        }
    }

    /// Starts using a lease: either the resumed one, or a new one without keys.
    private func begin(_ lease: Int64) {
        if lease != leaseID, lease != leaseFile.read() { registration.leaseExpired() }
        if lease != leaseID { auxiliary = AuxiliaryKeys() }
        leaseID = lease
        leaseFile.save(lease, log)
        wake()
    }

    private func sessionChanged(_ state: LeaseSession.State) {
        switch state {
        case .active: succeed()
        case .unsure(_, let error), .reestablishing(let error): fail(error)
        case .lost: log.warning("the lease expired or was revoked; registering all instances again")
        case .idle, .ended: break
        }
    }

    /// Revokes the lease, which deregisters all instances at once.
    package func deregisterAll() async throws(KVClientError) {
        // The agent may stop before it has resumed the lease of its previous run.
        guard let lease = leaseID != 0 ? leaseID : leaseFile.read() else { return }
        do throws(KVClientError) {
            _ = try await client.leaseRevoke(lease)
        } catch {
            guard error.kind == .refused(.notFound) else { throw error }
        }
        leaseFile.remove()
    }

    private func fail(_ error: KVClientError) {
        let next = Condition.waiting("\(error)")
        if case .waiting = condition {
        } else {
            log.warning(
                "cannot write to the store; retrying", metadata: ["cause": "\(error)"])
        }
        condition = next
        endRound()
    }

    private func succeed() {
        if case .waiting = condition { log.notice("the store accepts writes again") }
        condition = .active
    }

    // MARK: - Keys

    /// Waits until the store has what was published, and returns the number of writes so far; nil
    /// if the store is unavailable or the deadline passes.
    func awaitRegistration(until deadline: NIODeadline) async -> Int? {
        while !isIdle, !hasReadPrevious || !registration.isSettled || nextAuxiliaryWrite() != nil {
            if case .waiting = condition { return nil }
            guard !Task.isCancelled, .now() < deadline else { return nil }
            await roundEnded.wait(until: deadline)
        }
        return stepCount
    }

    private func wake() {
        isIdle = false
        wakeups.wake()
    }

    private func endRound() {
        roundEnded.fire()
        roundEnded = ChangeSignal()
    }

    private func reconcile(
        _ recalled: @Sendable ([ServiceInstance]) async -> Void
    ) async {
        for await _ in wakeups {
            defer { endRound() }
            while !Task.isCancelled, leaseID != 0 {
                do throws(KVClientError) {
                    guard hasReadPrevious else {
                        await recalled(try await readPrevious())
                        continue
                    }
                    if let write = nextAuxiliaryWrite() {
                        try await attempt(write)
                    } else if let step = registration.next {
                        try await attempt(step)
                    } else {
                        isIdle = registration.isSettled
                        break
                    }
                } catch {
                    // The lease has expired. The session detects that too, and grants a new one.
                    if case .refused(.notFound) = error.kind { break }
                    fail(error)
                    try? await Task.sleep(for: Self.retryInterval)
                }
            }
        }
    }

    private func nextAuxiliaryWrite() -> AuxiliaryKeys.Write? {
        let owners: [AuxiliaryKeys.Write] = registration.stored.values.compactMap { instance in
            guard mayShareID(instance) else { return nil }
            let (key, isOwner) = (OverrideOwner.key(of: instance, keys), !instance.override.isEmpty)
            guard isOwner || auxiliary.hasWritten(key) else { return nil }
            return AuxiliaryKeys.Write(
                key: key, value: isOwner ? OverrideOwner.value(instance.node) : nil,
                isLeased: false,
                purpose: "the override may pass to another node with this instance ID")
        }
        return auxiliary.next(of: (nodeRecord.map { [$0] } ?? []) + owners)
    }

    private func attempt(_ write: AuxiliaryKeys.Write) async throws(KVClientError) {
        stepCount += 1
        let lease: Int64 = leaseID
        var request = Etcd.TxnRequest()
        request.success = [
            write.value.map { .put(Array(write.key.utf8), $0, lease: write.isLeased ? lease : 0) }
                ?? .deletion(.key(write.key))
        ]
        do {
            _ = try await client.txn(request)
            if lease == leaseID { auxiliary.succeeded(write) }
            succeed()
        } catch {
            guard error.isRejectionOfRecord else { throw error }
            if auxiliary.reject(write, mayRetry: error.kind != .refused(.permissionDenied)) {
                log.warning("cannot store \(write.key), so \(write.purpose): \(error)")
            }
        }
        if registration.isSettled { endRound() }
    }

    /// Throws unless the step succeeds or the store rejects this one record.
    private func attempt(_ step: RegistrationState.Step) async throws(KVClientError) {
        stepCount += 1
        do {
            if try await execute(step) { registration.succeeded(step) }
            succeed()
        } catch {
            guard error.isRejectionOfRecord else {
                registration.failed(step, rejection: nil)
                throw error
            }
            if registration.failed(step, rejection: error.cause) {
                log.error("\(rejectionError(step.instance, "\(error)"))")
            }
        }
        // Retries of rejected records must not keep registration requests waiting.
        if registration.isSettled { endRound() }
    }

    private func storedID(_ instance: ServiceInstance) -> String {
        changedIDs["\(instance.service)/\(instance.id)"] ?? instance.id
    }

    /// Returns false if the step has to be planned again.
    private func execute(_ step: RegistrationState.Step) async throws(KVClientError) -> Bool {
        switch step {
        case .remove(let instance):
            let id = storedID(instance)
            var request = Etcd.TxnRequest()
            request.success = [true, false].map { isInService in
                .deletion(
                    .key(keys.key(service: instance.service, id: id, isInService: isInService)))
            }
            _ = try await client.txn(request)
            return true
        case .put(let instance): return try await put(instance)
        }
    }

    /// Writes an instance under the key for its status; returns false if a concurrent write or an
    /// ID conflict requires planning the step again.
    private func put(_ instance: ServiceInstance) async throws(KVClientError) -> Bool {
        let id = storedID(instance)
        let place = keys.key(
            service: instance.service, id: id, isInService: instance.status.isInService)
        let other = keys.key(
            service: instance.service, id: id, isInService: !instance.status.isInService)
        let found = try await [client.get(place), client.get(other)]
        if let stranger = found.compactMap({ $0 }).first(where: { !isOurs($0, instance) }) {
            for pair in found.compactMap({ $0 }) where isOurs(pair, instance) {
                var request = Etcd.TxnRequest()
                request.compare = [.unchanged(Array(pair.keyText.utf8), since: pair.modRevision)]
                request.success = [.deletion(.key(pair.keyText))]
                _ = try await client.txn(request)
            }
            rename(instance, because: stranger)
            return false
        }
        if found.allSatisfy({ $0 == nil }), mayShareID(instance), try await isReserved(instance) {
            qualifyID(of: instance)
            return false
        }
        var request = Etcd.TxnRequest()
        request.compare = zip([place, other], found).map { key, pair in
            .unchanged(Array(key.utf8), since: pair?.modRevision ?? 0)
        }
        request.success = [
            .put(Array(place.utf8), InstanceRecord.bytes(of: instance), lease: leaseID),
            .deletion(.key(other)),
        ]
        return try await client.txn(request).succeeded
    }

    /// Whether the instance has its plain ID, and other nodes may want that too.
    private func mayShareID(_ instance: ServiceInstance) -> Bool {
        instance.id != instance.node && storedID(instance) == instance.id
    }

    /// Whether an override keeps the instance from taking its plain ID, which is free.
    private func isReserved(_ instance: ServiceInstance) async throws(KVClientError) -> Bool {
        let key: String = OverrideOwner.key(of: instance, keys)
        var owner: Etcd.KeyValue?
        do throws(KVClientError) {
            owner = try await client.get(key)
            // An owner that was absent when its override was removed has left its key behind.
            if let owner, overrides?[instance.service, instance.id].isEmpty == true {
                var request = Etcd.TxnRequest()
                request.compare = [.unchanged(Array(key.utf8), since: owner.modRevision)]
                request.success = [.deletion(.key(key))]
                _ = try await client.txn(request)
            }
        } catch {
            guard error.isRejectionOfRecord else { throw error }
        }
        return OverrideOwner.requiresQualifiedID(
            instance, owner: owner.map { Array($0.value) }, overrides ?? OverrideTable(keys: keys))
    }

    /// Whether a key belongs to this agent, including keys from before a restart.
    private func isOurs(_ pair: Etcd.KeyValue, _ instance: ServiceInstance) -> Bool {
        if pair.lease == leaseID { return true }
        guard let place = keys.place(of: pair.keyText),
            let known = try? InstanceReader.read(place, value: Array(pair.value))
        else { return true }
        return known.node == instance.node && known.address == instance.address
    }

    private func qualifyID(of instance: ServiceInstance) {
        changedIDs["\(instance.service)/\(instance.id)"] = OverrideOwner.qualified(
            storedID(instance), node: instance.node)
        updateDesired()
    }

    private func rename(_ instance: ServiceInstance, because stranger: Etcd.KeyValue) {
        qualifyID(of: instance)
        log.warning(
            "another node has an instance with this ID; registering under a different ID",
            metadata: ["key": "\(stranger.keyText)", "id": "\(storedID(instance))"])
    }
}

extension KVClientError {
    /// Whether the store rejected this particular write, so that others may still succeed: because
    /// of a validation rule, a missing permission, the request's size or the quota.
    fileprivate var isRejectionOfRecord: Bool {
        let general: [EtcdError] = [
            .userNameEmpty, .authenticationFailed, .authRevisionOld, .tooManyRequests,
        ]
        let kinds: [Kind] = [
            .refused(.invalidArgument), .refused(.permissionDenied), .refused(.resourceExhausted),
        ]
        return kinds.contains(kind) && !general.contains { $0.message == cause }
    }
}
