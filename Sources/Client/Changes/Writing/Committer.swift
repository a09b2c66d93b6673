import FoundationEssentials
import KVClient
import MartletSettings

/// Sends the transactions of one change.
struct Committer: Sendable {
    /// The number of attempts for a repeatable write that fails transiently.
    private static let maxAttempts: Int = 6

    let store: any KeyStore
    /// Nil if no write may be repeated.
    var retryPause: Duration?
    /// The lease of a confirmed commit. All batches share it, so one confirmation covers them.
    var lease: Int64?
    /// The conditions of every transaction, which a rollout has.
    var conditions: [KVTransaction.Condition] = []
    /// The operations that follow those of the last transaction.
    var ending: [KVTransaction.Operation] = []

    /// Writes all of these operations or none, and throws if a condition fails.
    ///
    /// A repeatable write whose response is lost is sent again only if the store does not show it.
    /// The store is read again if that attempt's condition fails, because the first may be the cause.
    func commit(_ operations: [KeyOperation], isLast: Bool) async throws -> Etcd.TxnResponse {
        let transaction = KVTransaction(
            if: conditions + operations.compactMap(\.condition),
            then: try operations.map { try $0.request() } + (isLast ? ending : []))
        var attempts: Int = 1
        var unknown: KVClientError?
        while true {
            do {
                if unknown != nil, let applied = try await trace(of: operations) { return applied }
                let response = try await store.commit(transaction.request, revertedWith: lease)
                if response.succeeded { return response }
                if unknown != nil, let applied = try await trace(of: operations) { return applied }
                throw await conflict(in: operations)
            } catch let error as KVClientError {
                if error.kind == .outcomeUnknown { unknown = error }
                let isHopeless: Bool = error.isRequestRejected || error.matches(.noSpace)
                guard let retryPause, error.isRetryable, !isHopeless, attempts < Self.maxAttempts
                else { throw unknown ?? error }
                attempts += 1
                try? await Task.sleep(for: retryPause)
            }
        }
    }

    /// Throws what the server would answer to `commit`, without writing.
    ///
    /// - Returns: false if the user may not write. Such a user can still preview the change.
    func rehearse(_ operations: [KeyOperation]) async throws -> Bool {
        guard let first = operations.first(where: { $0.isPut || $0.isDeletion }) else {
            return true
        }
        // No key has a negative revision. A further condition could exceed the operation limit.
        let never: KVTransaction.Condition = .modRevision(of: first.key, .equal, -1)
        let transaction = KVTransaction(
            if: conditions + [never] + operations.dropFirst().compactMap(\.condition),
            then: try operations.map { try $0.request() } + ending)
        return try await ifPermitted {
            try await store.commit(transaction.request, revertedWith: nil)
        } != nil
    }

    private func conflict(in operations: [KeyOperation]) async -> ChangeError {
        let conditional: [KeyOperation] = operations.filter(\.isConditional)
        let now: [Data: Etcd.KeyValue]? = try? await store.pairs(of: conditional.map(\.key))
        let changed: KeyOperation? = now.flatMap { now in
            conditional.first { (now[$0.key]?.modRevision ?? 0) != $0.storedRevision }
        }
        guard changed != nil || conditions.isEmpty else { return StoredRollout.conflict }
        let name: String = changed?.key.quoted ?? "a key"
        return ChangeError(
            .conflict,
            "another client changed \(name) concurrently; check kvctl history "
                + "\(changed?.key.quoted ?? "KEY"), and run this command again")
    }

    /// A response for writes that the store shows. Its revision is 0 if that is unknown.
    private func trace(of operations: [KeyOperation]) async throws -> Etcd.TxnResponse? {
        let stored: [Data: Etcd.KeyValue] = try await store.pairs(of: operations.map(\.key))
        guard try operations.allSatisfy({ try stored[$0.key]?.value == $0.value() }),
            operations.allSatisfy({ stored[$0.key]?.modRevision ?? 0 != $0.storedRevision })
        else { return nil }
        var response = Etcd.TxnResponse()
        var log = ChangeLog(store, ranges: [operations[0].keys], keysOnly: true)
        if let revision = stored.values.map(\.modRevision).min() {
            response.header.revision = revision
        } else if let deletion = try? await log.nextRevision()?.first, deletion.newValue == nil {
            response.header.revision = deletion.kv.modRevision
        }
        return response
    }
}
