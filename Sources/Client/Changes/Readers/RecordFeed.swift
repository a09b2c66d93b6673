import KVClient
import Synchronization

/// Keeps `ReaderRecords` up to date with watches, so that a wait reads each record once.
package final class RecordFeed: Sendable {
    private struct State {
        var records = ReaderRecords()
        var followers: [KeyRange: Task<Void, Never>] = [:]
        /// Why a range is not up to date.
        var failures: [KeyRange: KVClientError] = [:]
        var changeCount: Int = 0
    }

    /// The records, where the followers can reach them without keeping the feed alive.
    private final class Shared: Sendable {
        let state: Mutex<State> = Mutex(State())
    }

    /// Changes within this time are judged together.
    private static let batchTime: Duration = .milliseconds(20)
    private static let catchUpLimit: Duration = .seconds(5)

    private let client: KVClient
    private let shared: Shared = Shared()

    package init(_ client: KVClient) { self.client = client }

    deinit { shared.state.withLock { for task in $0.followers.values { task.cancel() } } }

    /// Reads a range, unless it is followed already.
    package func follow(_ range: KeyRange) async throws(KVClientError) {
        guard shared.state.withLock({ $0.followers[range] == nil }) else { return }
        var updates: FollowedRange.Iterator = client.follow(range).makeAsyncIterator()
        guard let first = try await updates.next() else {
            throw KVClientError(.cancelled, cause: "the wait was cancelled")
        }
        if case .interrupted(let error) = first { throw error }
        Self.take(first, of: range, shared)
        let task = Task { [shared, updates] in
            var updates: FollowedRange.Iterator = updates
            do throws(KVClientError) {
                while let update = try await updates.next() { Self.take(update, of: range, shared) }
            } catch {
                Self.take(.interrupted(error), of: range, shared)
            }
        }
        shared.state.withLock { $0.followers[range] = task }
    }

    private static func take(_ update: RangeUpdate, of range: KeyRange, _ shared: Shared) {
        shared.state.withLock { state in
            state.changeCount += 1
            state.failures[range] = nil
            switch update {
            case .state(let pairs, let revision):
                state.records.replace(range, with: (pairs, revision))
            case .changes(let events, _): state.records.apply(events, in: range)
            case .interrupted(let error): state.failures[range] = error
            case .resumed: break
            }
        }
    }

    /// The last known records, which may be outdated.
    package var records: ReaderRecords { shared.state.withLock { $0.records } }

    /// For `Wait.step`. It throws while a watch is interrupted.
    package func read(isFinal: Bool) async throws -> ReaderRecords {
        if isFinal { try await catchUp() }
        return try current()
    }

    private func current() throws(KVClientError) -> ReaderRecords {
        if let failure = shared.state.withLock({ $0.failures.values.first }) { throw failure }
        return records
    }

    /// Waits for every record that was written before this call, because a watch can lag.
    private func catchUp() async throws {
        for (range, known) in records.revisions {
            var request: Etcd.RangeRequest = .keys(range)
            request.minModRevision = known + 1
            request.sortTarget = .mod
            request.sortOrder = .descend
            request.keysOnly = true
            request.limit = 1
            let newest: Int64 = try await client.range(request).kvs.first?.modRevision ?? 0
            let deadline: ContinuousClock.Instant = .now + Self.catchUpLimit
            while try current().revisions[range] ?? 0 < newest {
                guard .now < deadline else {
                    throw KVClientError(.timedOut, cause: "the watch of the readers lags behind")
                }
                try await Task.sleep(for: Self.batchTime)
            }
        }
    }

    /// A number that rises with each update.
    package var version: Int { shared.state.withLock { $0.changeCount } }

    package func waitForChange(since known: Int, until deadline: ContinuousClock.Instant)
        async throws
    {
        repeat {
            try await Task.sleep(for: Self.batchTime)
        } while version == known && .now < deadline
    }
}
