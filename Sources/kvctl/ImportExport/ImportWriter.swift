import ClientCommand
import EtcdWire
import FoundationEssentials
import KVClient
import Settings

/// Writes the changes of an import in concurrent batches.
struct ImportWriter: Sendable {
    /// A change, and its error message if it failed.
    typealias Result = (change: ImportPlan.Change, failure: String?)

    /// The keys that receive the values.
    struct Destination: Sendable {
        /// Maps a file's key to the key that is written. The default is the identity.
        var place: @Sendable ([UInt8]) -> [UInt8] = { $0 }
        /// A condition for every write, and the error message if it fails.
        var condition: (compare: Etcd.Compare, otherwise: String)?
    }

    private struct Pair: Sendable {
        let change: ImportPlan.Change
        /// The destination key.
        let key: [UInt8]
        let value: [UInt8]

        var put: Etcd.RequestOp {
            var operation = Etcd.RequestOp()
            operation.requestPut.key = Data(key)
            operation.requestPut.value = Data(value)
            return operation
        }
    }

    /// The number of attempts for a batch that fails transiently or has an unknown outcome.
    private static let maxAttempts = 6

    private let writer: ChangeWriter
    private let timeout: Duration
    private let destination: Destination

    init(
        _ writer: ChangeWriter, timeout: Duration, to destination: Destination = Destination()
    ) {
        self.destination = destination
        self.writer = writer
        self.timeout = timeout
    }

    /// - Parameter done: called with the result of each change.
    func write(_ plan: ImportPlan, done: (Result) -> Void) async throws {
        let batches = Batches.of(plan.changes, byteCount: \.byteCount)
        try await Batches.forEach(batches) { changes in
            await write(changes, of: plan)
        } take: { results in
            for result in results { done(result) }
        }
    }

    private func write(_ changes: [ImportPlan.Change], of plan: ImportPlan) async -> [Result] {
        var pairs: [Pair] = []
        var results: [Result] = []
        for change in changes {
            do throws(CommandFailure) {
                pairs.append(
                    Pair(
                        change: change, key: destination.place(change.key),
                        value: try plan.content(change)))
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
            let failure = try await writeBatch(pairs)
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

    /// Writes a batch. An import is idempotent, so a write with an unknown outcome is retried if a
    /// read shows that it was not applied. Returns the condition's message if that fails.
    private func writeBatch(_ pairs: ArraySlice<Pair>) async throws(KVClientError) -> String? {
        var tries = 1
        while true {
            do throws(KVClientError) {
                if tries > 1 {
                    let stored = try await writer.client.values(of: pairs.map(\.key))
                    let isDone = pairs.allSatisfy { pair in
                        stored[Data(pair.key)]?.elementsEqual(pair.value) ?? false
                    }
                    if isDone { return nil }
                }
                var request = Etcd.TxnRequest()
                request.success = pairs.map(\.put)
                if let condition = destination.condition { request.compare = [condition.compare] }
                return try await writer.txn(request).succeeded
                    ? nil : destination.condition?.otherwise
            } catch {
                let isHopeless =
                    error.isRequestRejected || error.cause == EtcdError.noSpace.message
                guard error.isRetryable, !isHopeless, tries < Self.maxAttempts else { throw error }
                tries += 1
            }
            // Give a transient failure, such as an election, time to pass.
            try? await Task.sleep(for: timeout / 10)
        }
    }

    /// Finds the changes that the server would reject. It sends them, largest first, in a
    /// transaction whose condition is always false. Once one is accepted, all smaller ones would be
    /// too.
    func rejections(of plan: ImportPlan) async -> [Result] {
        var refusals: [Result] = []
        for change in plan.changes.sorted(by: { $0.byteCount > $1.byteCount }) {
            do {
                let pair = Pair(
                    change: change, key: destination.place(change.key),
                    value: try plan.content(change))
                var never = Etcd.Compare()
                never.key = Data(change.key)
                never.target = .version
                never.result = .less
                never.version = 0
                var request = Etcd.TxnRequest()
                request.compare = [never]
                request.success = [pair.put]
                _ = try await writer.txn(request)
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
