#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// A key or value: a `String`, which is stored as UTF-8, `[UInt8]` or `Data`.
public protocol KVBytes: Sendable {
    /// The bytes that are stored.
    var kvBytes: Data { get }
}

extension String: KVBytes {
    /// UTF-8.
    public var kvBytes: Data { Data(utf8) }
}

extension [UInt8]: KVBytes {
    /// The elements.
    public var kvBytes: Data { Data(self) }
}

extension Data: KVBytes {
    /// The data itself.
    public var kvBytes: Data { self }
}

/// An atomic if/then/else over keys.
public struct KVTransaction: Equatable, Sendable {
    /// The protobuf form, for `confirmedCommit` and `setLastWill`.
    public private(set) var request = Etcd.TxnRequest()

    /// Runs `success` if all conditions hold, and otherwise `failure`.
    public init(
        if conditions: [Condition] = [], then success: [Operation], else failure: [Operation] = []
    ) {
        request.compare = conditions.map(\.compare)
        request.success = success.map(\.request)
        request.failure = failure.map(\.request)
    }
}

extension KVTransaction {
    /// How the stored state relates to an operand.
    public enum Relation: Sendable {
        case equal, notEqual, less, greater
    }

    /// A comparison. A missing key has version, revisions and lease 0, and fails every comparison
    /// of its value.
    public struct Condition: Equatable, Sendable {
        package var compare: Etcd.Compare

        /// Wraps a protobuf comparison, such as one over a range.
        public init(_ compare: Etcd.Compare) { self.compare = compare }

        private init(
            _ key: some KVBytes, _ target: Etcd.Compare.CompareTarget, _ relation: Relation,
            _ operand: Etcd.Compare.OneOf_TargetUnion
        ) {
            compare = Etcd.Compare()
            compare.key = key.kvBytes
            compare.target = target
            compare.targetUnion = operand
            compare.result =
                switch relation {
                case .equal: .equal
                case .notEqual: .notEqual
                case .less: .less
                case .greater: .greater
                }
        }

        /// Compares the value, byte by byte.
        public static func value(of key: some KVBytes, _ relation: Relation, _ value: some KVBytes)
            -> Condition
        {
            Condition(key, .value, relation, .value(value.kvBytes))
        }

        /// Compares the number of writes since the key was created.
        public static func version(of key: some KVBytes, _ relation: Relation, _ version: Int64)
            -> Condition
        {
            Condition(key, .version, relation, .version(version))
        }

        /// Compares the revision that created the key.
        public static func createRevision(
            of key: some KVBytes, _ relation: Relation, _ revision: Int64
        ) -> Condition {
            Condition(key, .create, relation, .createRevision(revision))
        }

        /// Compares the revision that last modified the key.
        public static func modRevision(
            of key: some KVBytes, _ relation: Relation, _ revision: Int64
        ) -> Condition {
            Condition(key, .mod, relation, .modRevision(revision))
        }

        /// Compares the ID of the lease that the key is attached to.
        public static func lease(of key: some KVBytes, _ relation: Relation, _ lease: Int64)
            -> Condition
        {
            Condition(key, .lease, relation, .lease(lease))
        }

        /// The key exists.
        public static func exists(_ key: some KVBytes) -> Condition {
            version(of: key, .greater, 0)
        }

        /// The key does not exist.
        public static func missing(_ key: some KVBytes) -> Condition { version(of: key, .equal, 0) }

        /// The key was neither modified nor deleted since this pair was read.
        public static func unchanged(_ pair: Etcd.KeyValue) -> Condition {
            modRevision(of: pair.key, .equal, pair.modRevision)
        }

        /// No key in the range was put after this revision.
        package static func noPuts(in range: KeyRange, after revision: Int64) -> Condition {
            var condition: Condition = modRevision(of: range.start, .less, revision + 1)
            condition.compare.rangeEnd = Data(range.end)
            return condition
        }

        /// The lock or leadership is still held.
        public static func held(_ lock: LockHandle) -> Condition { Condition(lock.isHeld) }
    }

    /// A step of a branch.
    public struct Operation: Equatable, Sendable {
        package var request = Etcd.RequestOp()

        /// Wraps a protobuf operation, for options that the other constructors lack.
        public init(_ request: Etcd.RequestOp) { self.request = request }

        package init(_ kind: Etcd.RequestOp.OneOf_Request) { request.request = kind }

        /// Reads keys.
        public static func get(_ range: KeyRange) -> Operation {
            Operation(.requestRange(.keys(range)))
        }

        /// Reads keys with further options.
        package static func get(_ range: KeyRange, configure: (inout Etcd.RangeRequest) -> Void)
            -> Operation
        {
            var request = Etcd.RangeRequest.keys(range)
            configure(&request)
            return Operation(.requestRange(request))
        }

        /// Counts keys.
        package static func count(_ range: KeyRange) -> Operation {
            get(range) { $0.countOnly = true }
        }

        /// Writes a key unless it exists. That does not affect the other operations.
        package static func putIfAbsent(_ key: some KVBytes, _ value: some KVBytes, lease: Int64)
            -> Operation
        {
            transaction(
                KVTransaction(
                    if: [.modRevision(of: key, .equal, 0)], then: [put(key, value, lease: lease)]))
        }

        /// Writes a key, and attaches it to a lease unless that is 0.
        public static func put(_ key: some KVBytes, _ value: some KVBytes, lease: Int64 = 0)
            -> Operation
        {
            var put = Etcd.PutRequest()
            put.key = key.kvBytes
            put.value = value.kvBytes
            put.lease = lease
            return Operation(.requestPut(put))
        }

        /// Deletes keys.
        public static func delete(_ range: KeyRange) -> Operation {
            var deletion = Etcd.DeleteRangeRequest()
            deletion.key = Data(range.start)
            deletion.rangeEnd = Data(range.end)
            return Operation(.requestDeleteRange(deletion))
        }

        /// Runs a nested transaction.
        public static func transaction(_ nested: KVTransaction) -> Operation {
            Operation(.requestTxn(nested.request))
        }
    }

    /// The result of one operation of a transaction.
    public enum OperationResult: Equatable, Sendable {
        case get([Etcd.KeyValue])
        case put
        case delete(count: Int64)
        case transaction(Outcome)
    }

    /// The result of a transaction.
    public struct Outcome: Equatable, Sendable {
        /// Whether all conditions held.
        public let succeeded: Bool
        /// The store's revision after the transaction.
        public let revision: Int64
        /// One for each operation of the branch that ran.
        public let results: [OperationResult]

        /// The pairs that the branch has read, in order.
        public var pairs: [Etcd.KeyValue] {
            results.flatMap { result -> [Etcd.KeyValue] in
                switch result {
                case .get(let pairs): pairs
                case .transaction(let nested): nested.pairs
                case .put, .delete: []
                }
            }
        }

        /// A nested response has no revision of its own.
        fileprivate init(_ response: Etcd.TxnResponse, revision: Int64) {
            succeeded = response.succeeded
            self.revision = revision
            results = response.responses.compactMap { operation in
                switch operation.response {
                case .responseRange(let range): .get(range.kvs)
                case .responsePut: .put
                case .responseDeleteRange(let deletion): .delete(count: deletion.deleted)
                case .responseTxn(let nested): .transaction(Outcome(nested, revision: revision))
                case nil: nil
                }
            }
        }
    }
}

extension KVClient {
    /// Runs a transaction.
    public func commit(_ transaction: KVTransaction) async throws(KVClientError)
        -> KVTransaction.Outcome
    {
        let response = try await txn(transaction.request)
        return KVTransaction.Outcome(response, revision: response.header.revision)
    }

    /// Fails if the user may not perform these operations, and performs none. A server checks the
    /// permissions for both branches of a transaction, so they go in the branch that does not run.
    package func checkPermissions(for operations: [KVTransaction.Operation])
        async throws(KVClientError)
    {
        _ = try await commit(KVTransaction(then: [], else: operations))
    }
}
