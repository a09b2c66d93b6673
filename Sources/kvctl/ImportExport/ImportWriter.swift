import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings
import Synchronization

/// Writes the changes of an import, in one transaction or in concurrent batches.
///
/// Other clients may write during an import. Each transaction carries the destination's condition,
/// if there is one, so nothing is written once it no longer holds. After a lost response, the
/// writer reads the keys before it retries, so it does not repeat a write that the store already
/// shows. It reads again if the retry's condition fails, because its own earlier attempt may be the
/// cause. In batches, deletions start only after every file is written, so a renamed file does not
/// lose both of its keys.
final class ImportWriter: Sendable {
    /// A change, and its error message if it failed.
    typealias Result = (change: ImportPlan.Change, failure: String?)

    /// The keys that receive the values.
    struct Destination: Sendable {
        /// Maps a file's key to the key that is written. The default is the identity.
        var place: @Sendable ([UInt8]) -> [UInt8] = { $0 }
        /// A condition for every write, and the error message if it fails.
        var condition: (compare: KVTransaction.Condition, otherwise: String)?
    }

    /// What the transactions so far have shown.
    struct Findings: Sendable {
        /// The last revision that is known to be written.
        var revision: Int64?
        /// The error of a write that may have been applied.
        var unknownOutcome: KVClientError?
        var isRehearsalDenied: Bool = false
    }

    private typealias Pair = (change: ImportPlan.Change, write: KeyWrite)

    /// The number of attempts for a batch that fails transiently or has an unknown outcome.
    private static let maxAttempts = 6

    private let writer: ChangeWriter
    private let timeout: Duration
    private let destination: Destination
    private let state: Mutex<Findings> = Mutex(Findings())

    var findings: Findings { state.withLock { $0 } }

    init(
        _ writer: ChangeWriter, timeout: Duration, to destination: Destination = Destination()
    ) {
        self.destination = destination
        self.writer = writer
        self.timeout = timeout
    }

    /// Writes all of these changes in one transaction, or none of them.
    func writeTogether(_ changes: [ImportPlan.Change], of plan: ImportPlan) async throws {
        if let failure = try await commit(changes.map { try write(for: $0, of: plan) }) {
            throw CommandFailure("\(failure); nothing was written")
        }
    }

    /// Throws what the server would answer to `writeTogether`, without writing.
    func rehearse(_ changes: [ImportPlan.Change], of plan: ImportPlan) async throws {
        let writes: [KeyWrite] = try changes.map { try write(for: $0, of: plan) }
        do throws(KVClientError) {
            _ = try await writer.txn(KVTransaction(rehearsing: writes).request)
        } catch {
            // A user who may only read can still preview the change.
            guard error.kind == .refused(.permissionDenied) else { throw error }
            state.withLock { $0.isRehearsalDenied = true }
        }
    }

    /// Deletions come last, and only if all files were written: a file may have been renamed.
    ///
    /// - Parameter done: called with the result of each change that was attempted.
    func writeBatches(_ plan: ImportPlan, done: (Result) -> Void) async throws {
        let identity: Etcd.ChangeIdentity = try await writer.client.identityForBatches()
        var hasFailed: Bool = false
        for isDeletion in [false, true] where !hasFailed {
            let changes: [ImportPlan.Change] = plan.changes.filter { $0.isDeletion == isDeletion }
            try await Batches.forEach(Batches.of(changes, byteCount: \.byteCount)) { changes in
                await ChangeScope.$identity.withValue(identity) {
                    await self.write(changes, of: plan)
                }
            } take: { results in
                hasFailed = hasFailed || results.contains { $0.failure != nil }
                for result in results { done(result) }
            }
        }
    }

    private func write(
        for change: ImportPlan.Change, of plan: ImportPlan
    ) throws(CommandFailure) -> KeyWrite {
        var write: KeyWrite = try plan.write(for: change)
        write.key = Data(destination.place(change.key))
        return write
    }

    private func write(_ changes: [ImportPlan.Change], of plan: ImportPlan) async -> [Result] {
        var pairs: [Pair] = []
        var results: [Result] = []
        for change in changes {
            do throws(CommandFailure) {
                pairs.append((change, try write(for: change, of: plan)))
            } catch {
                results.append((change, error.text))
            }
        }
        return await results + write(pairs[...])
    }

    /// Bisects a rejected batch, so that one oversized file does not block the others.
    private func write(_ pairs: ArraySlice<Pair>) async -> [Result] {
        guard !pairs.isEmpty else { return [] }
        do throws(KVClientError) {
            let failure = try await commit(pairs.map(\.write))
            return pairs.map { ($0.change, failure) }
        } catch {
            guard pairs.count > 1, error.isRequestRejected else {
                return pairs.map { pair in
                    (pair.change, "\(String(rawBytes: pair.change.key)): \(error)")
                }
            }
            let middle = pairs.startIndex + pairs.count / 2
            return await write(pairs[..<middle]) + write(pairs[middle...])
        }
    }

    /// Runs a transaction. An import is idempotent, so a write with an unknown outcome is retried
    /// if a read shows that it was not applied. Returns a message if a condition fails.
    private func commit(_ writes: [KeyWrite]) async throws(KVClientError) -> String? {
        let transaction = KVTransaction(
            writes, if: destination.condition.map { [$0.compare] } ?? [])
        var tries = 1
        var unknown: KVClientError?
        while true {
            do throws(KVClientError) {
                if unknown != nil, try await recordIfApplied(writes) { return nil }
                let response: Etcd.TxnResponse = try await writer.txn(transaction.request)
                if response.succeeded {
                    record(response.header.revision)
                    return nil
                }
                // The earlier attempt may have been applied just now, and have broken the condition.
                if unknown != nil, try await recordIfApplied(writes) { return nil }
                return destination.condition?.otherwise
                    ?? "another client changed a key that --prune would delete; import again"
            } catch {
                if error.kind == .outcomeUnknown { unknown = error }
                let isHopeless =
                    error.isRequestRejected || error.matches(.noSpace)
                guard error.isRetryable, !isHopeless, tries < Self.maxAttempts else {
                    guard let unknown else { throw error }
                    state.withLock { $0.unknownOutcome = unknown }
                    throw unknown
                }
                tries += 1
            }
            // Give a transient failure, such as an election, time to pass.
            try? await Task.sleep(for: timeout / 10)
        }
    }

    private func record(_ revision: Int64) {
        state.withLock { $0.revision = max($0.revision ?? 0, revision) }
    }

    /// Returns whether the store shows the writes whose response was lost.
    private func recordIfApplied(_ writes: [KeyWrite]) async throws(KVClientError) -> Bool {
        let stored: [Data: Etcd.KeyValue] = try await writer.client.pairs(of: writes.map(\.key))
        guard writes.allSatisfy({ stored[$0.key]?.value == $0.value }),
            stored.values.allSatisfy({ $0.lease == 0 })
        else { return false }
        var log = ChangeLog(writer.client, ranges: [.key([UInt8](writes[0].key))], keysOnly: true)
        if let revision = stored.values.map(\.modRevision).min() {
            record(revision)
        } else if let deletion = try? await log.nextRevision()?.first, deletion.newValue == nil {
            record(deletion.kv.modRevision)
        }
        return true
    }

    /// Finds the files that the server would reject even on their own. It rehearses them, largest
    /// first. Once one is accepted, all smaller ones would be too.
    func rejections(of plan: ImportPlan) async -> [Result] {
        var refusals: [Result] = []
        let files: [ImportPlan.Change] = plan.changes.filter { !$0.isDeletion }
        for change in files.sorted(by: { $0.byteCount > $1.byteCount }) {
            do {
                try await rehearse([change], of: plan)
                return refusals
            } catch let failure as CommandFailure {
                refusals.append((change, failure.text))
            } catch {
                refusals.append((change, "\(String(rawBytes: change.key)): \(error)"))
                if let error = error as? KVClientError, !error.isRequestRejected { return refusals }
            }
        }
        return refusals
    }
}
