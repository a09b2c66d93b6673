import EtcdWire
import MartletBounds

/// The stateless checks of requests, in etcd's order.
///
/// The server runs them before proposing, so that an invalid request costs no log entry. Apply runs
/// them again, because it must handle any entry. Only the proposer checks the operation limit,
/// because it is a flag that may differ between members. Only apply checks for duplicate keys,
/// because they are rare and the check would take an eighth of the leader's work before the commit.
public enum RequestValidation {
    /// Checks that a range has a key and known sort options.
    public static func check(_ request: RangeRequest) throws(EtcdError) {
        guard !request.key.isEmpty else { throw .emptyKey }
        switch request.sortOrder {
        case .none, .ascend, .descend: break
        case .unrecognized: throw .invalidSortOption
        }
        switch request.sortTarget {
        case .key, .version, .create, .mod, .value: break
        case .unrecognized: throw .invalidSortOption
        }
    }

    /// Checks that a put has a key, and does not both set and keep its value or lease.
    public static func check(_ request: PutRequest) throws(EtcdError) {
        guard !request.key.isEmpty else { throw .emptyKey }
        if request.ignoreValue && !request.value.isEmpty { throw .valueProvided }
        if request.ignoreLease && request.lease != 0 { throw .leaseProvided }
    }

    /// Checks that a deletion has a key.
    public static func check(_ request: DeleteRangeRequest) throws(EtcdError) {
        guard !request.key.isEmpty else { throw .emptyKey }
    }

    /// Checks the TTL of a lease grant whose ID and TTL have been fixed.
    public static func check(_ request: LeaseGrantRequest) throws(EtcdError) {
        guard request.ttl <= StoreLimits.maximumLeaseSeconds else { throw .leaseTTLTooLarge }
    }

    /// Checks a transaction, allowing at most `maximumOperations` elements in each list.
    public static func check(
        _ request: TxnRequest, maximumOperations: Int
    ) throws(EtcdError) {
        try checkOperations(request, maximumOperations: maximumOperations)
        try checkKeys(request)
    }

    /// Checks a transaction during apply, without the operation limit.
    static func checkApplied(_ request: TxnRequest) throws(EtcdError) {
        try checkOperations(request, maximumOperations: .max)
        try checkKeys(request)
    }

    /// Checks a transaction before it is proposed. The operation limit of a nested transaction is
    /// its parent's limit minus the parent's longest list.
    public static func checkOperations(
        _ request: TxnRequest, maximumOperations budget: Int
    ) throws(EtcdError) {
        let largest = max(request.compare.count, request.success.count, request.failure.count)
        guard largest <= budget else {
            Bound.transactionOperations.reached()
            throw .tooManyOperations
        }
        for compare in request.compare where compare.key.isEmpty { throw .emptyKey }
        for operation in request.success { try check(operation, budget: budget - largest) }
        for operation in request.failure { try check(operation, budget: budget - largest) }
    }

    private static func check(_ operation: RequestOperation, budget: Int) throws(EtcdError) {
        switch operation {
        case .empty: throw .keyNotFound
        case .range(let request): try check(request)
        case .put(let request): try check(request)
        case .deleteRange(let request): try check(request)
        case .txn(let request): try checkOperations(request, maximumOperations: budget)
        }
    }

    // MARK: Duplicate keys

    private static func checkKeys(_ request: TxnRequest) throws(EtcdError) {
        _ = try writes(of: request.success)
        _ = try writes(of: request.failure)
    }

    /// The keys and ranges that a list of operations may write.
    private struct Writes {
        var puts: [ArraySlice<UInt8>] = []
        var deletions: [KeyRange] = []
    }

    /// Returns the writes of a list of operations that all run together. Throws if a key is put
    /// twice, or both put and deleted, so that each key changes at most once per revision.
    ///
    /// The two branches of a nested transaction are exclusive, so they may overlap. etcd accepts
    /// one more case: a put in one nested transaction and its deletion in a later sibling.
    private static func writes(of operations: [RequestOperation]) throws(EtcdError) -> Writes {
        var all = Writes()
        guard !operations.isEmpty else { return all }
        all.puts.reserveCapacity(operations.count)
        var isNested = false
        for operation in operations {
            switch operation {
            case .empty, .range: break
            case .put(let request): all.puts.append(request.key)
            case .deleteRange(let request):
                all.deletions.append(KeyRange(key: request.key, rangeEnd: request.rangeEnd))
            case .txn: isNested = true
            }
        }
        guard isNested else {
            try checkDisjoint(all.puts, all.deletions)
            return all
        }
        // This level and each nested transaction form one group each. Two writes conflict if they
        // are in different groups, or both at this level.
        var groups = [all]
        for operation in operations {
            guard case .txn(let request) = operation else { continue }
            let success = try writes(of: request.success)
            let failure = try writes(of: request.failure)
            // A key that both exclusive branches put is counted once.
            var union = Writes(
                puts: success.puts, deletions: success.deletions + failure.deletions)
            let known = Set(success.puts)
            union.puts.append(contentsOf: failure.puts.filter { !known.contains($0) })
            groups.append(union)
        }
        try checkDisjoint(all.puts, all.deletions)
        try checkAcross(groups)
        return groups.dropFirst().reduce(into: all) { all, group in
            all.puts.append(contentsOf: group.puts)
            all.deletions.append(contentsOf: group.deletions)
        }
    }

    private static func checkDisjoint(
        _ puts: [ArraySlice<UInt8>], _ deletions: [KeyRange]
    ) throws(EtcdError) {
        guard puts.count > 1 || !deletions.isEmpty else { return }
        guard areDistinct(puts) else { throw .duplicateKey }
        guard !deletions.isEmpty else { return }
        let deleted = RangeUnion(deletions)
        for key in puts where deleted.contains(key) { throw .duplicateKey }
    }

    /// The key count below which pairwise comparison is faster than building a set.
    private static let pairwiseComparisonLimit = 12

    private static func areDistinct(_ keys: [ArraySlice<UInt8>]) -> Bool {
        // Bulk loads usually have sorted keys. Avoiding the set saves 5 % of a start with 1 M keys.
        var isAscending = true
        for place in keys.indices.dropFirst() where isAscending {
            isAscending = compareBytes(keys[place - 1], keys[place]) < 0
        }
        if isAscending { return true }
        // The set's iteration order is never used, so the result is deterministic.
        guard keys.count < pairwiseComparisonLimit else { return Set(keys).count == keys.count }
        for place in keys.indices {
            for other in keys[(place + 1)...] where compareBytes(keys[place], other) == 0 {
                return false
            }
        }
        return true
    }

    private static func checkAcross(_ groups: [Writes]) throws(EtcdError) {
        var owners: [ArraySlice<UInt8>: Int] = [:]
        for (index, group) in groups.enumerated() {
            for key in group.puts where owners.updateValue(index, forKey: key) != nil {
                throw .duplicateKey
            }
        }
        for (index, group) in groups.enumerated() where !group.deletions.isEmpty {
            let deleted = RangeUnion(group.deletions)
            for (other, puts) in groups.enumerated() where other != index {
                for key in puts.puts where deleted.contains(key) { throw .duplicateKey }
            }
        }
    }
}
