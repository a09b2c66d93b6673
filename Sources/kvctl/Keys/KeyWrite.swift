import FoundationEssentials
import KVClient

/// A put or a deletion of one key, as part of a transaction.
struct KeyWrite: Sendable {
    var key: Data
    /// Nil deletes the key.
    var value: Data?
    /// The mod revision that the key must still have, where 0 means absent; nil for any.
    var expectedRevision: Int64?
    /// Whether the key, which must exist, stays attached to its lease.
    var keepsLease: Bool = false
    /// Otherwise, the lease to attach it to, or 0.
    var lease: Int64 = 0

    fileprivate var operation: KVTransaction.Operation {
        guard let value else { return .delete(.key(Array(key))) }
        var put: KVTransaction.Operation = .put(key, value)
        put.request.requestPut.ignoreLease = keepsLease
        put.request.requestPut.lease = lease
        return put
    }

    fileprivate var condition: KVTransaction.Condition? {
        expectedRevision.map { .modRevision(of: key, .equal, $0) }
    }
}

extension KVTransaction {
    /// A transaction that performs all of the writes, or none if a key has changed or a condition
    /// fails.
    init(_ writes: [KeyWrite], if conditions: [Condition] = [], followedBy others: [Operation] = [])
    {
        self.init(
            if: conditions + writes.compactMap(\.condition), then: writes.map(\.operation) + others)
    }

    /// A transaction that passes the server's checks if these writes do, but is never applied.
    init(rehearsing writes: [KeyWrite]) {
        precondition(!writes.isEmpty, "a rehearsal needs a key for its condition")
        var writes: [KeyWrite] = writes
        // No key has a negative revision. A condition of its own could exceed the operation limit.
        writes[0].expectedRevision = -1
        self.init(writes)
    }
}
