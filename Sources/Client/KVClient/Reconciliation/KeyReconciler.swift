import Synchronization

/// Makes the store agree with the keys that a long-running process declares, under one lease.
///
/// It compares all keys, including those that are no longer wanted, whenever it may have missed an
/// event: with a new lease, a new cluster, a reloaded watch, or after any error. Otherwise it writes
/// only what has changed. No error is final.
///
/// Operators and other copies of the process may write the same keys. Each write therefore requires
/// that the key is still as it was read, so a delayed request cannot undo a later one. A deleted
/// key is written again. A key that another client has overwritten is left to that client, unless
/// the declaration has a claim; otherwise two copies would overwrite each other endlessly. An
/// unwanted key is deleted only if it is on one of this process's leases, so an old copy does not
/// remove its successor's key. A process that does not read its keys writes them unconditionally.
package final class KeyReconciler: Sendable {
    /// What the process should log. A repeated error is reported once.
    package enum Event: Equatable, Sendable {
        case leaseActive(Int64, ttlSeconds: Int64)
        case renewalFailed(KVClientError)
        /// No renewal has succeeded for a whole TTL.
        case leaseOverdue(Int64)
        case leaseLost(Int64)
        case failed(KVClientError)
        case recovered
        /// The store rejects this key, and may accept the others.
        case rejected([UInt8], KVClientError)
        /// A newer copy has taken the key over.
        case yielded([UInt8])
        /// The key is stored again, after a rejection or another client's change.
        case repaired([UInt8])
    }

    package struct Status: Sendable {
        /// 0 while there is none.
        package let lease: Int64
        package let isLeaseAlive: Bool
        /// Whether every key is as declared, rejected, or left to a newer copy.
        package let isSettled: Bool
        /// Why requests or renewals are failing.
        package let failure: KVClientError?
        let failureCount: Int
        package let rejections: [[UInt8]: KVClientError]
        package let writeCount: Int
        /// Rises whenever events may have been missed.
        package let comparisonCount: Int
    }

    let client: KVClient
    let ttlSeconds: Int64
    let readsKeys: Bool
    let wakeups: (stream: AsyncStream<Void>, continuation: AsyncStream<Void>.Continuation) =
        AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    private let report: @Sendable (Event) -> Void
    private let state: Mutex<ReconcilerState>
    /// Nil once `run` has returned.
    private let observers: Mutex<[UInt64: AsyncStream<Void>.Continuation]?> = Mutex([:])

    /// Creates a reconciler. Call `run` to start it.
    ///
    /// - Parameters:
    ///   - client: the client for all requests.
    ///   - ttlSeconds: the TTL of new leases.
    ///   - savedLease: the lease of the previous run, which is resumed if it is alive.
    ///   - isManaged: whether an undeclared key on this process's leases is deleted. With nil,
    ///     nothing is ever read, so that write permission suffices without a denial in any log.
    ///   - report: must not call the reconciler.
    package init(
        _ client: KVClient, ttlSeconds: Int64, savedLease: Int64? = nil,
        isManaged: (@Sendable ([UInt8]) -> Bool)?,
        report: @escaping @Sendable (Event) -> Void = { _ in }
    ) {
        self.client = client
        self.ttlSeconds = ttlSeconds
        self.report = report
        readsKeys = isManaged != nil
        state = Mutex(
            ReconcilerState(savedLease: savedLease, isManaged: isManaged ?? { _ in false }))
    }

    // MARK: - Inputs

    /// Changes these declarations together, in order, and holds a lease from now on. Nil ends a
    /// declaration, which deletes the key if it is on one of this process's leases.
    package func declare(_ changes: [(key: [UInt8], declaration: KeyDeclaration?)]) {
        updateAndWake { state in
            state.wantsLease = true
            for (key, declaration) in changes { state.keys.declare(key, declaration) }
        }
    }

    /// Deletes the previous run's keys that have not been declared.
    package func dropInheritedKeys() { updateAndWake { $0.keys.dropInherited() } }

    /// Ends all declarations and revokes the lease, so that the store also rejects a delayed put
    /// with that lease.
    package func release() { updateAndWake { $0.release() } }

    /// Replaces a lease that a request of the caller has found to be gone.
    package func noteLoss(ofLease id: Int64) { updateAndWake { $0.lose(id) } }

    /// Moves the keys of a resumed lease to a new one.
    package func replace(lease id: Int64) { updateAndWake { $0.replace(id) } }

    /// Replaces a lease that another process uses too, and leaves its keys to that process.
    package func abandon(lease id: Int64) { updateAndWake { $0.abandon(id) } }

    /// Takes an update of a range with declared keys, so that others' changes are repaired.
    package func observe(_ update: RangeUpdate) {
        switch update {
        case .state(let pairs, _):
            updateAndWake { state in
                for pair in pairs { state.keys.discover(pair.key, onLease: pair.lease) }
                state.compareAll()
            }
        case .changes(let events, _):
            let relevant: Int = state.withLock { state in
                events.count { state.keys.suspect($0.kv) }
            }
            if relevant > 0 { wakeups.continuation.yield() }
        case .interrupted(let error):
            // The permission for the keys may be gone. Renewals do not always show that, because a
            // lease without keys can be renewed without any permission.
            if !error.isRetryable { updateAndWake { $0.compareAll() } }
        case .resumed: break
        }
    }

    // MARK: - Status

    package var status: Status { state.withLock { $0.status } }

    /// Whether the store has the key as declared, as far as this process can know.
    package func isStored(_ key: [UInt8]) -> Bool {
        state.withLock {
            $0.status.isLeaseAlive && $0.keys.agrees(on: key) && $0.keys.rejections[key] == nil
        }
    }

    /// The keys that the store is believed to have.
    package var storedKeys: [[UInt8]] { state.withLock { $0.keys.storedKeys } }

    /// Waits for a status. Returns nil if the task is cancelled, or `run` has returned.
    package func firstStatus(where isAwaited: @Sendable (Status) -> Bool) async -> Status? {
        let (changes, observer) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let id: UInt64 = .random(in: 0 ... .max)
        observer.yield()
        observers.withLock { if $0 == nil { observer.finish() } else { $0?[id] = observer } }
        defer { observers.withLock { $0?[id] = nil } }
        for await _ in changes {
            let current: Status = status
            if isAwaited(current) { return current }
        }
        return nil
    }

    /// Waits until the store agrees, and returns the lease. Throws a rejection or the next failure,
    /// which is still retried.
    @discardableResult
    package func settle() async throws(KVClientError) -> Int64 {
        let failureCount: Int = status.failureCount
        guard
            let status = await firstStatus(where: {
                let hasNewFailure: Bool = $0.failure != nil && $0.failureCount > failureCount
                return $0.isSettled || hasNewFailure
            })
        else { throw .cancelledByCaller }
        if let error = status.isSettled ? status.rejections.first?.value : status.failure {
            throw error
        }
        return status.lease
    }

    // MARK: - State

    func update<Result: Sendable>(_ change: (inout ReconcilerState) -> Result) -> Result {
        defer { for observer in (observers.withLock { $0 } ?? [:]).values { observer.yield() } }
        return state.withLock { state in
            let result: Result = change(&state)
            for event in exchange(&state.keys.events, with: []) { report(event) }
            return result
        }
    }

    func updateAndWake(_ change: (inout ReconcilerState) -> Void) {
        update(change)
        wakeups.continuation.yield()
    }

    func finishObservers() {
        for observer in (observers.withLock { $0.take() } ?? [:]).values { observer.finish() }
    }
}
