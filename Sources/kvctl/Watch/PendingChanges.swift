import KVClient

/// The events of one revision, or of several when they are merged.
struct ChangeBatch: Equatable, Sendable {
    var events: [Etcd.Event]
    /// The last revision.
    var revision: Int64
}

/// The changes that wait for the command, as one batch per revision. Has no timers or I/O.
struct PendingChanges {
    /// At this many pending batches the watch stops reading, and the server holds the rest.
    static let maximumBatches = 1_000
    /// The limit on events kept from failed runs. The oldest are dropped first.
    static let maximumFailedEvents = 10_000

    private var batches: [ChangeBatch] = []
    /// The events of failed runs, which the next run receives before the new ones.
    private var failed: [Etcd.Event] = []

    var isEmpty: Bool { batches.isEmpty }
    var isFull: Bool { batches.count >= Self.maximumBatches }

    /// Appends events, which must be in revision order.
    mutating func add(_ events: [Etcd.Event]) {
        for event in events {
            let revision = event.kv.modRevision
            if let last = batches.last, last.revision == revision, !last.events.isEmpty {
                batches[batches.count - 1].events.append(event)
            } else {
                batches.append(ChangeBatch(events: [event], revision: revision))
            }
        }
    }

    /// Appends a full read of the state as one batch, even if it has no events.
    mutating func add(state: ChangeBatch) {
        batches.append(state)
    }

    /// The input of the next run: the next revision or, if merging, all pending ones.
    mutating func next(merging: Bool) -> ChangeBatch? {
        guard let first = batches.first, let last = batches.last else { return nil }
        var batch = first
        if merging {
            batch = ChangeBatch(events: batches.flatMap(\.events), revision: last.revision)
            batches.removeAll()
        } else {
            batches.removeFirst()
        }
        batch.events = failed + batch.events
        failed = []
        return batch
    }

    /// Keeps the events of a failed run for redelivery with the next change.
    mutating func putBack(_ batch: ChangeBatch) {
        failed = batch.events.suffix(Self.maximumFailedEvents)
    }

    /// Forgets the events of a failed run, once a retry has delivered them.
    mutating func dropFailed() { failed = [] }
}

/// Passes changes from the watch to the runner, with backpressure on the watch.
actor ChangeQueue {
    private var pending = PendingChanges()
    private var consumer: CheckedContinuation<Void, Never>?
    private var producer: CheckedContinuation<Void, Never>?
    private var failure: KVClientError?

    var isEmpty: Bool { pending.isEmpty }

    func enqueue(_ events: [Etcd.Event]) async {
        while pending.isFull {
            await withCheckedContinuation { producer = $0 }
        }
        pending.add(events)
        wakeConsumer()
    }

    func enqueue(state: ChangeBatch) {
        pending.add(state: state)
        wakeConsumer()
    }

    func fail(_ error: KVClientError) {
        failure = error
        wakeConsumer()
    }

    /// Returns false at the deadline, or true as soon as `take` has a batch or an error.
    func waitForChange(until deadline: ContinuousClock.Instant) async -> Bool {
        let timer: Task<Void, any Error> = Task {
            while ContinuousClock.now < deadline { try await Task.sleep(until: deadline) }
            wakeConsumer()
        }
        defer { timer.cancel() }
        while pending.isEmpty, failure == nil {
            guard ContinuousClock.now < deadline else { return false }
            await withCheckedContinuation { consumer = $0 }
        }
        return true
    }

    /// Waits for the next batch. With `debounce`, waits that much longer and merges all pending
    /// batches.
    func take(debounce: Duration?) async throws -> ChangeBatch {
        while pending.isEmpty {
            if let failure { throw failure }
            await withCheckedContinuation { consumer = $0 }
        }
        if let debounce { try await Task.sleep(for: debounce) }
        guard let batch = pending.next(merging: debounce != nil) else {
            preconditionFailure("the queue has more than one consumer")
        }
        producer?.resume()
        producer = nil
        return batch
    }

    func putBack(_ batch: ChangeBatch) {
        pending.putBack(batch)
    }

    func dropFailed() { pending.dropFailed() }

    private func wakeConsumer() {
        consumer?.resume()
        consumer = nil
    }
}
