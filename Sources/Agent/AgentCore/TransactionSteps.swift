import EtcdMessages
import FoundationEssentials
import KVClient

extension Etcd.RequestOp {
    static func put(_ key: [UInt8], _ value: [UInt8], lease: Int64 = 0) -> Etcd.RequestOp {
        var operation = Etcd.RequestOp()
        operation.requestPut.key = Data(key)
        operation.requestPut.value = Data(value)
        operation.requestPut.lease = lease
        return operation
    }

    static func deletion(_ range: KeyRange) -> Etcd.RequestOp {
        var operation = Etcd.RequestOp()
        operation.requestDeleteRange.key = Data(range.start)
        operation.requestDeleteRange.rangeEnd = Data(range.end)
        return operation
    }

    static func read(_ range: KeyRange, limit: Int64 = 0) -> Etcd.RequestOp {
        var operation = Etcd.RequestOp()
        operation.requestRange = .keys(range)
        operation.requestRange.limit = limit
        return operation
    }

    static func count(_ range: KeyRange) -> Etcd.RequestOp {
        var operation = read(range)
        operation.requestRange.countOnly = true
        return operation
    }

    /// A nested transaction, whose failure does not affect the other operations.
    static func conditional(_ condition: Etcd.Compare, _ step: Etcd.RequestOp) -> Etcd.RequestOp {
        var operation = Etcd.RequestOp()
        (operation.requestTxn.compare, operation.requestTxn.success) = ([condition], [step])
        return operation
    }

    static func putIfAbsent(_ key: [UInt8], _ value: [UInt8], lease: Int64) -> Etcd.RequestOp {
        conditional(.unchanged(key, since: 0), put(key, value, lease: lease))
    }
}

extension Etcd.TxnRequest {
    /// The default of `--max-txn-ops`. A nested transaction gets what its parent leaves.
    static let maxOperations: Int = 128
    /// How many operations fit into a transaction with few conditions.
    static let maxNestedOperations: Int = maxOperations * maxOperations / 4

    /// Nests the operations if they are too many for one list; nil if they still do not fit.
    init?(nesting steps: [Etcd.RequestOp], if conditions: [Etcd.Compare] = []) {
        self.init()
        compare = conditions
        let width: Int = max(conditions.count, Self.maxOperations / 2)
        let groupSize: Int = Self.maxOperations - width
        guard groupSize >= 0, steps.count <= max(Self.maxOperations, width * groupSize) else {
            return nil
        }
        guard steps.count > Self.maxOperations else {
            success = steps
            return
        }
        success = stride(from: 0, to: steps.count, by: groupSize).map { start in
            var group = Etcd.RequestOp()
            group.requestTxn.success = Array(steps[start...].prefix(groupSize))
            return group
        }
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

extension Etcd.Compare {
    /// Holds if the key was created at this revision, where 0 means that it is absent.
    static func created(_ key: [UInt8], at revision: Int64) -> Etcd.Compare {
        var condition = unchanged(key, since: 0)
        (condition.target, condition.createRevision) = (.create, revision)
        return condition
    }

    /// Holds if the key was last modified at this revision, where 0 means that it is absent.
    static func unchanged(_ key: [UInt8], since revision: Int64) -> Etcd.Compare {
        var condition = Etcd.Compare()
        condition.key = Data(key)
        condition.target = .mod
        condition.result = .equal
        condition.modRevision = revision
        return condition
    }
}
