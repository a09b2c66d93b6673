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

    fileprivate var operation: Etcd.RequestOp {
        var operation: Etcd.RequestOp = Etcd.RequestOp()
        if let value {
            (operation.requestPut.key, operation.requestPut.value) = (key, value)
            operation.requestPut.ignoreLease = keepsLease
        } else {
            operation.requestDeleteRange.key = key
        }
        return operation
    }
}

extension Etcd.Compare {
    /// Holds if the key was last modified at this revision, where 0 means that it is absent.
    static func unchanged(_ key: Data, since revision: Int64) -> Etcd.Compare {
        var compare: Etcd.Compare = Etcd.Compare()
        (compare.key, compare.target, compare.result) = (key, .mod, .equal)
        compare.modRevision = revision
        return compare
    }

    /// Holds if no key in the range was put after this revision.
    static func noPuts(in range: KeyRange, after revision: Int64) -> Etcd.Compare {
        var compare: Etcd.Compare = unchanged(Data(range.start), since: revision + 1)
        (compare.rangeEnd, compare.result) = (Data(range.end), .less)
        return compare
    }
}

extension Etcd.TxnRequest {
    /// A transaction that performs all of the writes, or none if a key has changed or a condition
    /// fails.
    init(_ writes: [KeyWrite], if conditions: [Etcd.Compare] = []) {
        self.init()
        compare =
            conditions
            + writes.compactMap { write in
                write.expectedRevision.map { .unchanged(write.key, since: $0) }
            }
        success = writes.map(\.operation)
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
