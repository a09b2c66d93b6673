import EtcdMessages
import KVClient

extension KVTransaction {
    /// The default of `--max-txn-ops`. A nested transaction gets what its parent leaves.
    static let maxOperations: Int = 128
    /// How many operations fit into a transaction with few conditions.
    static let maxNestedOperations: Int = maxOperations * maxOperations / 4

    /// Nests the operations if they are too many for one list; nil if they still do not fit.
    init?(nesting steps: [Operation], if conditions: [Condition] = []) {
        let width: Int = max(conditions.count, Self.maxOperations / 2)
        let groupSize: Int = Self.maxOperations - width
        guard groupSize >= 0, steps.count <= max(Self.maxOperations, width * groupSize) else {
            return nil
        }
        guard steps.count > Self.maxOperations else {
            self.init(if: conditions, then: steps)
            return
        }
        let groups: [Operation] = stride(from: 0, to: steps.count, by: groupSize).map { start in
            .transaction(KVTransaction(then: Array(steps[start...].prefix(groupSize))))
        }
        self.init(if: conditions, then: groups)
    }
}

extension Etcd.TxnResponse {
    /// The responses to the reads in order, including nested ones.
    var ranges: [Etcd.RangeResponse] {
        responses.flatMap { operation -> [Etcd.RangeResponse] in
            switch operation.response {
            case .responseRange(let range): [range]
            case .responseTxn(let nested): nested.ranges
            case .responsePut, .responseDeleteRange, nil: []
            }
        }
    }
}
