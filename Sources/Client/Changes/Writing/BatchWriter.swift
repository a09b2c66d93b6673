import FoundationEssentials
import KVClient
import Synchronization

/// Writes a change that is not atomic, in concurrent batches with one identity in the change history.
///
/// A key that the server rejects does not block the other puts. Deletions start only after every put is
/// written, so a renamed file does not lose both of its keys. The last batch follows all others, because
/// it ends a rollout or marks an undo as finished.
struct BatchWriter: Sendable {
    typealias Rejection = (key: Data, cause: any Error)

    struct Outcome: Sendable {
        var written: [KeyOperation] = []
        var rejections: [Rejection] = []
        /// The error that has stopped the change.
        var obstacle: (any Error)?
        var revision: Int64?

        var hasFailed: Bool { !rejections.isEmpty || obstacle != nil }

        mutating func add(_ other: Outcome) {
            written += other.written
            rejections += other.rejections
            let isUnknown: Bool = (other.obstacle as? KVClientError)?.kind == .outcomeUnknown
            if obstacle == nil || isUnknown { obstacle = other.obstacle }
            revision = [revision, other.revision].compactMap(\.self).max()
        }
    }

    let committer: Committer
    let identity: Etcd.ChangeIdentity
    let console: any ChangeConsole

    /// Whether other keys can still be written after this error, such as a file's or a value's.
    static func concernsOneKey(_ error: any Error) -> Bool {
        (error as? KVClientError)?.isRequestRejected ?? ((error as? ChangeError)?.kind != .conflict)
    }

    func write(_ operations: [KeyOperation]) async throws -> Outcome {
        var rounds: [[[KeyOperation]]] = [false, true].map { isDeletion in
            Batches.of(operations.filter { $0.isDeletion == isDeletion }, byteCount: \.byteCount)
        }.filter { !$0.isEmpty }
        rounds.append([rounds[rounds.count - 1].removeLast()])
        var outcome = Outcome()
        let stop = StopSignal()
        defer { console.progress(nil) }
        for (index, batches) in rounds.enumerated() {
            if outcome.hasFailed, batches.first?.first?.isDeletion == true { break }
            let isLast: Bool = index == rounds.count - 1 && !outcome.hasFailed
            try await Batches.forEach(batches) { batch in
                await write(batch, isLast: isLast, stop)
            } take: {
                outcome.add($0)
                console.progress("\(outcome.written.count) of \(operations.count) keys written")
            }
        }
        return outcome
    }

    /// Bisects a batch that the server rejects.
    private func write(_ batch: [KeyOperation], isLast: Bool, _ stop: StopSignal) async -> Outcome {
        guard !stop.isSet.load(ordering: .relaxed) else { return Outcome() }
        do {
            let own: Etcd.ChangeIdentity = isLast ? identity.ofLastWrite : identity
            let revision: Int64 = try await ChangeScope.$identity.withValue(own) {
                try await committer.commit(batch, isLast: isLast).header.revision
            }
            return Outcome(written: batch, revision: revision > 0 ? revision : nil)
        } catch {
            guard Self.concernsOneKey(error) else {
                stop.isSet.store(true, ordering: .relaxed)
                return Outcome(obstacle: error)
            }
            guard batch.count > 1 else { return Outcome(rejections: [(batch[0].key, error)]) }
        }
        let half: Int = batch.count / 2
        var outcome: Outcome = await write(Array(batch[..<half]), isLast: false, stop)
        outcome.add(await write(Array(batch[half...]), isLast: isLast && !outcome.hasFailed, stop))
        return outcome
    }
}

/// Keeps further batches from starting. Cancelling those under way would leave their outcome unknown.
private final class StopSignal: Sendable {
    let isSet: Atomic<Bool> = Atomic(false)
}
