import KVClient
import Logging

/// Serves KV reads from the store, and holds their blocking queries.
///
/// A few watches over all exposed keys wake the queries, however many of them there are.
actor KVQueries {
    struct Reading: Sendable {
        let snapshot: KVSnapshot
        var index: Int64
        /// Taken before the read, so that no later change is missed.
        fileprivate let nextChange: ChangeSignal
    }

    private typealias Read = Task<Result<Reading, KVClientError>, Never>

    /// Without a watch, for lack of permission, queries poll at this interval.
    private static let retryInterval: Duration = .seconds(10)

    private let store: KVStore
    private let log: Logger
    private var index: KVIndex = KVIndex()
    private var signals: ChangeSignals<KVSelection> = ChangeSignals()
    /// Reads in flight that queries woken by the same change share.
    private var reads: [KVSelection: (after: ChangeSignal, task: Read)] = [:]

    init(_ store: KVStore, log: Logger) {
        self.store = store
        self.log = log
    }

    func query(
        _ selection: KVSelection, _ options: BlockingOptions
    ) async throws(KVClientError) -> Reading {
        var reading = try await read(selection)
        // An index that is ahead of the store comes from another cluster.
        guard options.index <= reading.snapshot.revision else { return reading }
        while reading.index <= options.index, options.mayWait {
            let signal = reading.nextChange
            await signal.wait(until: options.deadline)
            guard !Task.isCancelled else { break }
            reading = try await signal.hasFired ? read(selection, after: signal) : read(selection)
            guard options.index <= reading.snapshot.revision else { return reading }
        }
        reading.index = max(reading.index, options.index)
        return reading
    }

    private func read(_ selection: KVSelection) async throws(KVClientError) -> Reading {
        index.note(selection)
        let nextChange = signals.next(selection)
        let snapshot = try await store.read(selection)
        return Reading(
            snapshot: snapshot, index: index.index(of: snapshot, selection), nextChange: nextChange)
    }

    private func read(
        _ selection: KVSelection, after signal: ChangeSignal
    ) async throws(KVClientError) -> Reading {
        if let shared = reads[selection], shared.after === signal {
            return try await shared.task.value.get()
        }
        let task = Read {
            defer { if reads[selection]?.after === signal { reads[selection] = nil } }
            do throws(KVClientError) {
                return .success(try await read(selection))
            } catch {
                return .failure(error)
            }
        }
        reads[selection] = (signal, task)
        return try await task.value.get()
    }

    /// Runs until the task is cancelled.
    func watch() async {
        await withTaskGroup { group in
            for interval in store.exposed.intervals(under: []) {
                group.addTask { await self.watch(interval.range) }
            }
        }
    }

    private func watch(_ range: KeyRange) async {
        while !Task.isCancelled {
            let watch = store.client.watch(WatchOptions(range))
            do throws(KVClientError) {
                try await follow(watch)
            } catch {
                if !Task.isCancelled {
                    log.error(
                        "cannot watch keys, so blocking KV queries fall back to polling: \(error)")
                }
                signals.fireAll()
                try? await Task.sleep(for: Self.retryInterval)
            }
            await watch.cancel()
        }
    }

    /// Returns when the watch's revision has been compacted.
    private func follow(_ watch: Watch) async throws(KVClientError) {
        var isEstablished = false
        while true {
            switch try await watch.next() {
            case .established where !isEstablished:
                // Changes before the watch was established may have been missed.
                isEstablished = true
                index.reset()
                signals.fireAll()
            case .events(let events, _):
                for event in events {
                    for selection in index.changed(Array(event.kv.key), at: event.kv.modRevision) {
                        signals.fire(selection)
                    }
                }
            case .compacted: return
            case .established, .progress, .interrupted: break
            }
        }
    }
}
