import EtcdWire

/// The uncompacted revision history of some keys.
public struct KeyHistory: Equatable, Sendable {
    /// The changes, oldest first. After a compaction, a key's first event can be older than the
    /// compaction: it is the value that was current then.
    public var events: [Etcd.Event] = []
    /// Changes before this revision are compacted; 0 if there was no compaction.
    public var compactedRevision: Int64 = 0
    /// The store's revision at the time of the read.
    public var revision: Int64 = 0
}

extension KVClient {
    /// Progress requests are repeated, because a server ignores them while the watch is catching
    /// up.
    private static let progressRequestInterval = Duration.milliseconds(20)

    /// Reads a key's revision history, back to the last compaction.
    public func history(of key: [UInt8]) async throws(KVClientError) -> KeyHistory {
        try await history(of: .key(key))
    }

    /// Reads a range's revision history, back to the last compaction.
    public func history(of range: KeyRange) async throws(KVClientError) -> KeyHistory {
        try await history(of: range, since: 1)
    }

    /// The result has `compactedRevision` only if that is after the first revision.
    package func history(of range: KeyRange, since first: Int64) async throws(KVClientError)
        -> KeyHistory
    {
        var history = KeyHistory()
        var request = Etcd.RangeRequest.keys(range)
        request.sortTarget = .mod
        request.sortOrder = .descend
        request.keysOnly = true
        request.limit = 1
        let newest: Etcd.RangeResponse = try await self.range(request)
        let lastPut: Int64 = newest.kvs.first?.modRevision ?? 0
        history.revision = newest.header.revision
        var options = WatchOptions(range)
        options.startRevision = first
        let watch = watch(options)
        var asking: Task<Void, any Error>?
        defer { asking?.cancel() }
        var delivered: Int64 = first - 1
        while delivered < history.revision {
            // etcd 3.5.1 reports progress ahead of events, so await those that are known to come.
            if asking == nil, max(delivered, history.compactedRevision - 1) >= lastPut {
                asking = Self.keepRequestingProgress(of: watch)
            }
            switch try await watch.next() {
            case .established: break
            case .events(let events, _):
                history.events += events.filter { $0.kv.modRevision <= history.revision }
                delivered = events.last?.kv.modRevision ?? delivered
            case .progress(let revision): delivered = revision
            case .compacted(let revision):
                history.compactedRevision = revision
                history.events = try await past(range, before: revision)
                await watch.restart(from: revision)
            case .interrupted(let error): throw error
            }
        }
        await watch.cancel()
        return history
    }

    /// The events of one past revision, with the values that they replaced. Nil if those are
    /// compacted.
    package func events(at revision: Int64, in range: KeyRange) async throws(KVClientError)
        -> [Etcd.Event]?
    {
        do throws(KVClientError) {
            // A watch cannot tell that no event will come.
            guard revision > 1,
                try await difference(of: range, at: revision, from: revision - 1) != nil
            else {
                return []
            }
        } catch {
            guard error.matches(.compacted) else { throw error }
            return nil
        }
        var options = WatchOptions(range)
        // The replaced values need the revision before.
        options.startRevision = revision - 1
        options.previousValues = true
        let watch = watch(options)
        var found: [Etcd.Event]? = []
        var delivered: Int64 = 0
        while delivered < revision, found != nil {
            switch try await watch.next() {
            case .established: break
            case .events(let events, _):
                found? += events.filter { $0.kv.modRevision == revision }
                delivered = events.last?.kv.modRevision ?? delivered
            case .progress(let reached): delivered = reached
            case .compacted: found = nil
            case .interrupted(let error):
                await watch.cancel()
                throw error
            }
        }
        await watch.cancel()
        return found
    }

    private static func keepRequestingProgress(of watch: Watch) -> Task<Void, any Error> {
        Task {
            while !Task.isCancelled {
                await watch.requestProgress()
                try await Task.sleep(for: progressRequestInterval)
            }
        }
    }

    /// The values that were current at the compaction revision and written before it, as events.
    private func past(
        _ range: KeyRange, before revision: Int64
    ) async throws(KVClientError) -> [Etcd.Event] {
        var request = Etcd.RangeRequest.keys(range)
        request.revision = revision
        return try await self.range(request).kvs.filter { $0.modRevision < revision }.map { pair in
            var event = Etcd.Event()
            event.kv = pair
            return event
        }
    }
}
