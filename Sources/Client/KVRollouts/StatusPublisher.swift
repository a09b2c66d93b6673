import EtcdWire
import KVClient
import Synchronization

/// Keeps the records of one process in the store: its statuses, on a lease that shows that it is alive,
/// and their traces, on a lease that lasts a day. An orderly exit revokes both, so a trace without its
/// status shows that the reader is lost.
package final class StatusPublisher: Sendable {
    /// What a process that ends leaves in the store.
    package enum Exit {
        case orderly
        /// Its statuses stay until they expire, so that a wait does not miss it during a restart.
        case mayReturn
        /// It counts as lost.
        case unreported
    }

    private struct Leases {
        let alive: KeyReconciler
        let trace: KeyReconciler
        /// Has the traces brought up to date.
        let signal: AsyncStream<Void>.Continuation
        let task: Task<Void, Never>
        /// By the start of the watched range.
        var repairs: [[UInt8]: Task<Void, Never>] = [:]

        func cancel() { for task in repairs.values + [task] { task.cancel() } }
    }

    private struct State {
        /// Nil while there is nothing to keep.
        var leases: Leases?
        /// Whether an application's instance has its own records on the leases.
        var isShared: Bool = false
        var hasExited: Bool = false
        /// By the key of the status.
        var traces: [[UInt8]: SubscriberStatus] = [:]
        /// The statuses whose traces have changed.
        var outdated: Set<[UInt8]> = []
        /// The lease that has lost a status by a deletion.
        var thinnedLease: Int64 = 0
    }

    /// A promotion waits for a renewal of a status's lease, which must therefore come soon.
    package static let maxTTLSeconds: Int64 = 30
    private static let traceSeconds: Int64 = 24 * 60 * 60

    package let subscriber: Subscriber
    private let client: KVClient
    package let ttlSeconds: Int64
    private let state: Mutex<State> = Mutex(State())

    package init(
        _ client: KVClient, of subscriber: Subscriber,
        ttlSeconds: Int64 = SubscriberStatusReporter.ttlSeconds
    ) {
        self.client = client
        self.subscriber = subscriber
        self.ttlSeconds = ttlSeconds
    }

    deinit { state.withLock { $0.leases?.cancel() } }

    // MARK: - Statuses

    /// Writes a status in the background.
    func declare(_ status: SubscriberStatus) {
        state.withLock { state in
            guard !state.hasExited else { return }
            var leases: Leases = state.leases ?? start()
            // An agent has many statuses, and its name to itself.
            let range: KeyRange =
                status.process.isEmpty
                ? .prefix(StatusKey.bytes(name: subscriber.name, label: "")) : .key(status.key)
            if leases.repairs[range.start] == nil {
                leases.repairs[range.start] = Task { [client, keys = leases.alive] in
                    await Self.repair(range, keys, client)
                }
            }
            state.leases = leases
            leases.alive.declare([(status.key, KeyDeclaration(status.stored, isAuxiliary: true))])
            if state.traces.updateValue(status.trace, forKey: status.key) != status.trace {
                state.outdated.insert(status.key)
            }
            if !state.outdated.isEmpty { leases.signal.yield() }
        }
    }

    /// Waits until the status is stored. Throws its rejection or the next failure, which is still
    /// retried.
    func settle(_ key: [UInt8]) async throws(KVClientError) {
        guard let keys = state.withLock({ $0.leases?.alive }) else { return }
        do throws(KVClientError) {
            _ = try await Self.lease(of: keys)
        } catch {
            guard state.withLock(\.hasExited) else { throw error }
        }
        if let rejection = keys.status.rejections[key] { throw rejection }
    }

    /// Removes a status. The last one takes the leases with it.
    func remove(_ key: [UInt8]) async {
        let ending: Leases? = state.withLock { state in
            guard let leases = state.leases, let trace = state.traces.removeValue(forKey: key)
            else { return nil }
            state.outdated.remove(key)
            guard state.traces.isEmpty, !state.isShared else {
                leases.trace.declare([(trace.key, nil)])
                Self.delete(key, leases.alive, &state.thinnedLease)
                return nil
            }
            return state.leases.take()
        }
        if let ending { await Self.end(ending, .orderly) }
    }

    /// The reconciler reads nothing, so it forgets an undeclared key. If the deletion is in doubt, or
    /// a restore may have undone it, the other statuses move to a new lease, and this one expires.
    private static func delete(_ key: [UInt8], _ keys: KeyReconciler, _ thinnedLease: inout Int64) {
        let before: KeyReconciler.Status = keys.status
        let wasStored: Bool = keys.isStored(key)
        keys.declare([(key, nil)])
        guard wasStored else { return keys.replace(lease: before.lease) }
        guard exchange(&thinnedLease, with: before.lease) != before.lease else { return }
        Task {
            let doubt: KeyReconciler.Status? = await keys.firstStatus {
                $0.comparisonCount != before.comparisonCount || !$0.rejections.isEmpty
            }
            if doubt != nil { keys.replace(lease: before.lease) }
        }
    }

    // MARK: - The leases

    /// The leases, for the records of an application's instance. They last until `exit`.
    package func sharedLeases() async throws(KVClientError) -> (alive: Int64, trace: Int64) {
        let leases: Leases = state.withLock { state in
            let leases: Leases = state.leases ?? start()
            state.leases = leases
            if !exchange(&state.isShared, with: true) {
                leases.alive.declare([])
                leases.trace.declare([])
            }
            return leases
        }
        return (try await Self.lease(of: leases.alive), try await Self.lease(of: leases.trace))
    }

    /// Replaces a lease that a request has found to be gone.
    package func noteLoss(ofLease id: Int64) {
        guard let leases = state.withLock(\.leases) else { return }
        for keys in [leases.alive, leases.trace] where keys.status.lease == id {
            keys.noteLoss(ofLease: id)
        }
    }

    /// Ends the reports for good.
    package func exit(_ exit: Exit) async {
        let leases: Leases? = state.withLock { state in
            state.hasExited = true
            return state.leases.take()
        }
        if let leases { await Self.end(leases, exit) }
    }

    /// The trace goes first, or the reader would seem lost for a moment.
    private static func end(_ leases: Leases, _ exit: Exit) async {
        leases.cancel()
        await leases.task.value
        guard exit != .unreported, (try? await leases.trace.end()) != nil else { return }
        if exit == .orderly { try? await leases.alive.end() }
    }

    /// Waits for the lease. The rejection of a key concerns only the writer of that key.
    private static func lease(of keys: KeyReconciler) async throws(KVClientError) -> Int64 {
        do throws(KVClientError) {
            return try await keys.settle()
        } catch {
            guard keys.status.rejections.values.contains(error) else { throw error }
            return keys.status.lease
        }
    }

    private func start() -> Leases {
        let (signals, signal) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let alive = KeyReconciler(client, ttlSeconds: ttlSeconds, isManaged: nil) { _ in
            signal.yield()
        }
        let trace = KeyReconciler(client, ttlSeconds: Self.traceSeconds, isManaged: nil)
        let task = Task { [weak self, client] in
            async let _ = alive.run()
            async let _ = trace.run()
            guard await alive.firstStatus(where: { $0.writeCount > 0 }) != nil else { return }
            let first: SubscriberStatus? = self?.state.withLock { $0.traces.values.first }
            let earlier: Etcd.KeyValue? =
                if let first { try? await client.range(.keys(.key(first.key))).kvs.first } else {
                    nil
                }
            async let _ = Self.revoke(
                earlier?.lease, isOnlyHolder: first?.host == nil, onceReplacedBy: trace, client)
            var lease: Int64 = 0
            for await _ in signals {
                guard let status = await alive.firstStatus(where: { $0.isSettled }) else { return }
                // Somebody may have forgotten the reader while it had no lease.
                if exchange(&lease, with: status.lease) != status.lease {
                    trace.observe(.state([], revision: 0))
                }
                self?.declareTraces(to: trace, of: alive)
            }
        }
        return Leases(alive: alive, trace: trace, signal: signal, task: task)
    }

    /// The trace of a killed predecessor on this host is overwritten, which would leave its lease empty
    /// for a day. Finding that lease needs the optional read permission.
    ///
    /// - Parameter isOnlyHolder: whether no other process can have this name, so that the lease's other
    ///   traces are obsolete too.
    private static func revoke(
        _ lease: Int64?, isOnlyHolder: Bool, onceReplacedBy trace: KeyReconciler, _ client: KVClient
    ) async {
        guard let lease,
            await trace.firstStatus(where: { $0.isSettled && $0.writeCount > 0 }) != nil
        else { return }
        let isEmpty: Bool =
            (try? await client.leaseTimeToLive(lease, keys: true))?.keys.isEmpty == true
        if isEmpty || isOnlyHolder { _ = try? await client.leaseRevoke(lease) }
    }

    /// A trace follows its status. A reader that may not report therefore takes no second lease.
    private func declareTraces(to traces: KeyReconciler, of alive: KeyReconciler) {
        state.withLock { state in
            for key in state.outdated where alive.isStored(key) {
                guard let trace = state.traces[key] else { continue }
                state.outdated.remove(key)
                traces.declare([(trace.key, KeyDeclaration(trace.stored, isAuxiliary: true))])
            }
        }
    }

    /// Writes a status again if another client deletes it. Read permission is optional, so a denial
    /// is not retried.
    private static func repair(_ range: KeyRange, _ keys: KeyReconciler, _ client: KVClient) async {
        guard await keys.firstStatus(where: { $0.writeCount > 0 }) != nil else { return }
        var updates = client.follow(range).makeAsyncIterator()
        while let update = try? await updates.next() {
            switch update {
            case .state(let pairs, _):
                let present: Set<[UInt8]> = Set(pairs.map { Array($0.key) })
                if keys.storedKeys.contains(where: { range.contains($0) && !present.contains($0) })
                {
                    keys.observe(update)
                }
            case .changes(let events, let revision):
                keys.observe(.changes(events.filter { $0.type == .delete }, revision: revision))
            case .interrupted, .resumed: break
            }
        }
    }
}
