import EtcdWire
import KVClient
import Synchronization

/// Keeps a subscriber's statuses in the store, under one lease. The reporters of several ranges can
/// share one.
package final class StatusPublisher: Sendable {
    private struct State {
        /// Nil without a status.
        var running: (keys: KeyReconciler, task: Task<Void, Never>)?
        var statuses: Set<[UInt8]> = []
        /// The lease that has lost a status by a deletion.
        var thinnedLease: Int64 = 0
    }

    private let client: KVClient
    /// The range to watch for deletions; nil for the key of the only status.
    private let range: KeyRange?
    private let state: Mutex<State> = Mutex(State())

    /// Creates the publisher of one status.
    init(_ client: KVClient) {
        self.client = client
        range = nil
    }

    /// Creates a publisher for any number of the subscriber's statuses.
    package init(_ client: KVClient, of subscriber: Subscriber) {
        self.client = client
        range = .prefix(StatusKey.bytes(name: subscriber.name, label: ""))
    }

    deinit { state.withLock { $0.running?.task.cancel() } }

    /// Writes a status in the background.
    func declare(_ status: SubscriberStatus) {
        state.withLock { state in
            if state.running == nil { state.running = start(watching: range ?? .key(status.key)) }
            state.statuses.insert(status.key)
            state.running?.keys.declare([
                (status.key, KeyDeclaration(status.stored, isAuxiliary: true))
            ])
        }
    }

    /// Waits until the status is stored. Throws its rejection or the next failure, which is still
    /// retried.
    func settle(_ key: [UInt8]) async throws(KVClientError) {
        guard let keys = state.withLock({ $0.running?.keys }) else { return }
        do throws(KVClientError) {
            try await keys.settle()
        } catch {
            guard keys.status.rejections.values.contains(error) else { throw error }
            if let own = keys.status.rejections[key] { throw own }
        }
    }

    /// Removes a status. The last one takes the lease with it.
    func remove(_ key: [UInt8]) async {
        let removal = state.withLock { state -> (KeyReconciler, Task<Void, Never>)? in
            guard let (keys, task) = state.running, state.statuses.remove(key) != nil else {
                return nil
            }
            guard state.statuses.isEmpty else {
                Self.delete(key, keys, &state.thinnedLease)
                return nil
            }
            state.running = nil
            return (keys, task)
        }
        guard let (keys, task) = removal else { return }
        task.cancel()
        await task.value
        try? await keys.end()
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

    private func start(watching range: KeyRange) -> (KeyReconciler, Task<Void, Never>) {
        let keys = KeyReconciler(
            client, ttlSeconds: SubscriberStatusReporter.ttlSeconds, isManaged: nil)
        let task = Task { [client] in
            async let _ = Self.repair(range, keys, client)
            await keys.run()
        }
        return (keys, task)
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
                if keys.storedKeys.contains(where: { !present.contains($0) }) {
                    keys.observe(update)
                }
            case .changes(let events, let revision):
                keys.observe(.changes(events.filter { $0.type == .delete }, revision: revision))
            case .interrupted, .resumed: break
            }
        }
    }
}
