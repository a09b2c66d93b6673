import EtcdMessages
import Foundation
import MartletRaftCore

/// Generates random client requests.
struct RequestGenerator {
    /// A request and the batch before it must fit into the smallest segment. In kvserver, the range
    /// of `--max-request-bytes` ensures that.
    private static let maxRequestBytes: Int = 11_000

    private let work: Scenario.Workload
    private var random: RandomStream
    private let totalWeight: UInt64
    private let leaseSeconds: ClosedRange<Int>

    private let maxOperations: Int
    private var userChanges: UserChanges
    /// The end of the range that covers all keys.
    private var lastEnd = Data([0])

    /// - Parameter maxOperations: The members' limit on operations in one branch of a transaction.
    init(
        work: Scenario.Workload, maxOperations: Int, leaseSeconds: ClosedRange<Int>,
        random: RandomStream
    ) {
        self.work = work
        self.maxOperations = maxOperations
        userChanges = UserChanges(
            keys: work.keys, changesOnlyRoles: work.changesOnlyRoles, random: random.forked(1))
        self.random = random
        self.leaseSeconds = leaseSeconds
        let w = work.weights
        totalWeight =
            w.put + w.deleteRange + w.transaction + w.read + w.compact + w.grant + w.keepAlive
            + w.revoke + w.timeToLive + w.leases + w.hash + w.users + w.wills
    }

    /// Returns the next request, given the known leases and the newest revision that clients have
    /// seen.
    mutating func next(
        _ id: SimulatedRequestID, leases: [Int64], revision: Int64, users: UserModel
    ) -> SimulatedRequest.Operation {
        var ticket = random.next(in: 0..<totalWeight)
        func takes(_ weight: UInt64) -> Bool {
            if ticket < weight { return true }
            ticket -= weight
            return false
        }
        let w = work.weights
        if takes(w.users) { return .users(userChanges.next(users)) }
        if takes(w.wills), let lease = random.pick(leases) {
            return will(id, lease, leases: leases, revision: revision)
        }
        if takes(w.put) { return .put(put(id, leases: leases)) }
        if takes(w.deleteRange) { return .deleteRange(deletion()) }
        if takes(w.transaction) {
            return .txn(transaction(id, leases: leases, revision: revision))
        }
        if takes(w.read) { return .range(range(revision: revision, mayBeSerializable: true)) }
        if takes(w.hash) { return .hash(revision: random.chance(500) ? 0 : past(revision)) }
        if takes(w.leases) { return random.chance(500) ? .leases : .members }
        if takes(w.compact) { return .compact(revision: past(revision)) }
        if takes(w.keepAlive), let lease = random.pick(leases) { return .keepAlive(lease: lease) }
        if takes(w.revoke), let lease = random.pick(leases) { return .revoke(lease: lease) }
        if takes(w.timeToLive), let lease = random.pick(leases) {
            return .timeToLive(lease: lease)
        }
        // Occasionally request a TTL of three centuries, which must be rejected.
        let seconds = random.chance(20) ? 10_000_000_000 : Int64(random.draw(leaseSeconds))
        return .grant(lease: Int64(id), seconds: seconds)
    }

    /// Returns a confirmed commit, a last will or a confirmation for a lease.
    private mutating func will(
        _ id: SimulatedRequestID, _ lease: Int64, leases: [Int64], revision: Int64
    ) -> SimulatedRequest.Operation {
        if random.chance(250) { return .will(lease: lease, nil) }
        // A last will that covers the rollout keys needs permissions that the model does not
        // implement.
        lastEnd = Data("l".utf8)
        defer { lastEnd = Data([0]) }
        let free = random.shuffled(Array(0..<min(work.keys, 100)))
        let txn = transaction(
            id, leases: leases, revision: revision, free: free, depth: 1, isReadOnly: false)
        return random.chance(700) ? .confirmedCommit(lease: lease, txn) : .will(lease: lease, txn)
    }

    private mutating func past(_ revision: Int64) -> Int64 {
        // Occasionally return a future revision.
        max(1, revision - Int64(random.draw(0...60)) + (random.chance(50) ? 40 : 0))
    }

    /// Returns a random key, or occasionally an empty one, which must be rejected.
    private mutating func key() -> Data {
        random.chance(2) && !work.singleKeysOnly
            ? Data() : key(random.index(work.keys))
    }

    /// With validation rules, the third and fourth key hold them, so that every kind of write sets
    /// and deletes rules.
    private func key(_ number: Int) -> Data {
        work.hasRules && (2...3).contains(number)
            ? Data(Model.ruleKeys[number - 2]) : Data("k\(number)".utf8)
    }

    private mutating func keys() -> (Data, Data) {
        if work.singleKeysOnly { return (key(), Data()) }
        return switch random.index(4) {
        case 0: (Data("k".utf8), lastEnd)
        case 1: (Data("k".utf8), Data("k\(random.index(work.keys))".utf8))
        default: (key(), Data())
        }
    }

    private mutating func put(_ id: SimulatedRequestID, leases: [Int64]) -> Etcdserverpb_PutRequest
    {
        var put = Etcdserverpb_PutRequest()
        put.key = key()
        put.value = Data("v\(id)".utf8)
        if random.chance(50) {
            put.value += Data(String(repeating: "x", count: random.draw(1...700)).utf8)
        }
        if random.chance(work.bulkPermille) {
            put.value += Data(repeating: UInt8(ascii: "b"), count: random.draw(500...3_000))
        }
        if work.singleKeysOnly { return put }
        if work.emptyPermille > 0, random.chance(work.emptyPermille) { put.value = Data() }
        put.prevKv = random.chance(300)
        if random.chance(work.leasedPermille), let lease = random.pick(leases) { put.lease = lease }
        // `ignoreValue` forbids a value and `ignoreLease` forbids a lease. Some requests set one
        // anyway.
        if random.chance(30) {
            put.ignoreValue = true
            if random.chance(900) { put.value = Data() }
        } else if random.chance(30) {
            put.ignoreLease = true
            if random.chance(900) { put.lease = 0 }
        }
        return put
    }

    private mutating func deletion() -> Etcdserverpb_DeleteRangeRequest {
        var deletion = Etcdserverpb_DeleteRangeRequest()
        (deletion.key, deletion.rangeEnd) = random.chance(800) ? (key(), Data()) : keys()
        deletion.prevKv = random.chance(300)
        return deletion
    }

    private mutating func range(
        revision: Int64, mayBeSerializable: Bool
    ) -> Etcdserverpb_RangeRequest {
        var range = Etcdserverpb_RangeRequest()
        (range.key, range.rangeEnd) = keys()
        if work.singleKeysOnly { return range }
        if random.chance(100) { range.revision = past(revision) }
        if mayBeSerializable { range.serializable = random.chance(250) }
        if random.chance(150) {
            range.limit = random.chance(50) ? .max : Int64(random.draw(1...5))
        }
        if random.chance(200) {
            range.sortOrder = random.pick([.none, .ascend, .descend]) ?? .none
            range.sortTarget = random.pick([.key, .version, .create, .mod, .value]) ?? .key
        }
        if random.chance(100) {
            let bound = near(revision)
            switch random.index(4) {
            case 0: range.minModRevision = bound
            case 1: range.maxModRevision = bound
            case 2: range.minCreateRevision = bound
            default: range.maxCreateRevision = bound
            }
            // The extra filter may exclude every key.
            if random.chance(200) { range.minModRevision = near(revision) }
        }
        range.keysOnly = random.chance(50)
        range.countOnly = random.chance(50)
        return range
    }

    private mutating func near(_ revision: Int64) -> Int64 {
        max(0, revision - Int64(random.draw(0...20)))
    }

    // MARK: - Transactions

    private mutating func transaction(
        _ id: SimulatedRequestID, leases: [Int64], revision: Int64
    ) -> Etcdserverpb_TxnRequest {
        if random.chance(work.loadPermille) { return load(id, leases: leases) }
        let isReadOnly = random.chance(150)
        // A transaction must not put a key twice or put a key that it deletes. A few transactions
        // ignore this.
        let free = random.chance(30) ? nil : random.shuffled(Array(0..<min(work.keys, 100)))
        var txn = transaction(
            id, leases: leases, revision: revision, free: free, depth: 0, isReadOnly: isReadOnly)
        if isReadOnly, random.chance(300) { txn.beSerializable() }
        while let encoded = try? txn.serializedData(), encoded.count > Self.maxRequestBytes {
            _ = txn.failure.popLast() ?? txn.success.popLast()
        }
        return txn
    }

    /// Returns a transaction that puts many consecutive keys.
    private mutating func load(_ id: SimulatedRequestID, leases: [Int64]) -> Etcdserverpb_TxnRequest
    {
        var txn = Etcdserverpb_TxnRequest()
        let count = min(work.keys, 100)
        let first = random.index(work.keys - count + 1)
        let lease = random.chance(300) ? random.pick(leases) ?? 0 : 0
        txn.success = (first..<first + count).map { number in
            Etcdserverpb_RequestOp.with {
                $0.requestPut.key = Data("k\(number)".utf8)
                $0.requestPut.value = Data("v\(id)".utf8)
                $0.requestPut.lease = lease
            }
        }
        return txn
    }

    /// - Parameter free: The keys that no other operation of the transaction writes, or nil to
    ///   allow duplicates.
    private mutating func transaction(
        _ id: SimulatedRequestID, leases: [Int64], revision: Int64, free: [Int]?, depth: Int,
        isReadOnly: Bool
    ) -> Etcdserverpb_TxnRequest {
        var txn = Etcdserverpb_TxnRequest()
        for _ in 0..<random.draw(0...2) { txn.compare.append(compare(revision, leases)) }
        // Only one branch runs, so both may write the same keys.
        txn.success = operations(
            id, leases: leases, revision: revision, free: free, depth: depth, readOnly: isReadOnly)
        txn.failure = operations(
            id, leases: leases, revision: revision, free: free, depth: depth, readOnly: isReadOnly)
        return txn
    }

    private mutating func compare(_ revision: Int64, _ leases: [Int64]) -> Etcdserverpb_Compare {
        var compare = Etcdserverpb_Compare()
        (compare.key, compare.rangeEnd) = random.chance(800) ? (key(), Data()) : keys()
        compare.result =
            random.pick([Etcdserverpb_Compare.CompareResult.equal, .greater, .less, .notEqual])
            ?? .equal
        switch random.index(5) {
        case 0:
            compare.target = .version
            compare.version = Int64(random.draw(0...4))
        case 1:
            compare.target = .mod
            compare.modRevision = near(revision)
        case 2:
            compare.target = .create
            compare.createRevision = random.chance(500) ? 0 : near(revision)
        case 3:
            compare.target = .lease
            compare.lease = random.chance(500) ? 0 : random.pick(leases) ?? 0
        default:
            compare.target = .value
            compare.value = Data("v\(random.draw(0...9))".utf8)
            if work.emptyPermille > 0, random.chance(work.emptyPermille) { compare.value = Data() }
        }
        // Setting a field that does not match the target makes the comparison use zero.
        if random.chance(20) { compare.lease = 7 }
        return compare
    }

    private mutating func operations(
        _ id: SimulatedRequestID, leases: [Int64], revision: Int64, free: [Int]?, depth: Int,
        readOnly: Bool
    ) -> [Etcdserverpb_RequestOp] {
        var operations: [Etcdserverpb_RequestOp] = []
        var rest = free ?? []
        let longest = random.chance(20) ? 2 * maxOperations : 3
        for _ in 0..<random.draw(0...longest) {
            var operation = Etcdserverpb_RequestOp()
            let chosen = free == nil ? random.index(min(work.keys, 100)) : rest.popLast()
            switch readOnly ? 3 : random.index(8) {
            case 0, 1, 2:
                guard let chosen else { continue }
                var put = put(id, leases: leases)
                put.key = key(chosen)
                operation.requestPut = put
            case 4, 5:
                guard let chosen else { continue }
                var deletion = deletion()
                if free != nil {
                    deletion.key = key(chosen)
                    deletion.rangeEnd = Data()
                }
                operation.requestDeleteRange = deletion
            case 6 where depth < 2:
                // Reserve some of the free keys for the nested transaction.
                let share = free.map { _ in Array(rest.suffix(3)) }
                rest.removeLast(min(3, rest.count))
                operation.requestTxn = transaction(
                    id, leases: leases, revision: revision, free: share, depth: depth + 1,
                    isReadOnly: random.chance(300))
            default:
                operation.requestRange = range(revision: revision, mayBeSerializable: false)
            }
            operations.append(operation)
        }
        // Shorten the values, because an entry must fit into a log segment.
        if operations.count > 3 {
            for place in operations.indices {
                guard case .requestPut(var put)? = operations[place].request else { continue }
                put.value = put.value.prefix(20)
                operations[place].requestPut = put
            }
        }
        return operations
    }
}

extension Etcdserverpb_TxnRequest {
    /// Marks every range of a read-only transaction as serializable.
    fileprivate mutating func beSerializable() {
        for place in success.indices { success[place].requestRange.serializable = true }
        for place in failure.indices { failure[place].requestRange.serializable = true }
    }

    /// Whether a member may serve the transaction from its local state.
    var isSerializable: Bool {
        let operations = success + failure
        return !operations.isEmpty && operations.allSatisfy(\.requestRange.serializable)
    }
}
