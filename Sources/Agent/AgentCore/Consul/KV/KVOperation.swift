/// One operation of a transaction. A write to `/v1/kv` is a transaction with one operation.
struct KVOperation: Equatable, Sendable {
    enum Verb: Equatable, Sendable {
        case set, cas, lock, unlock
        case get, getOrEmpty, getTree
        case delete, deleteCAS, deleteTree
        case checkIndex, checkSession, checkNotExists
        /// Only ends the key's lock if its holder has ended, as every operation does first.
        case settle
        case unknown(String)

        private static let names: [String: Verb] = [
            "set": .set, "cas": .cas, "lock": .lock, "unlock": .unlock, "get": .get,
            "get-or-empty": .getOrEmpty, "get-tree": .getTree, "delete": .delete,
            "delete-cas": .deleteCAS, "delete-tree": .deleteTree, "check-index": .checkIndex,
            "check-session": .checkSession, "check-not-exists": .checkNotExists,
        ]

        init(_ name: String) { self = Self.names[name] ?? .unknown(name) }

        var isTree: Bool { self == .getTree || self == .deleteTree }
        var usesSession: Bool { self == .lock || self == .unlock || self == .checkSession }
        var writes: Bool {
            [.set, .cas, .lock, .unlock, .delete, .deleteCAS, .deleteTree].contains(self)
        }
    }

    var verb: Verb
    var key: [UInt8]
    var value: [UInt8] = []
    var flags: UInt64 = 0
    var index: Int64 = 0
    var session: String = ""
}

/// Why an operation made its transaction fail.
struct KVFailure: Error, Equatable, Sendable {
    /// The position of the operation.
    var position: Int = 0
    let message: String
    /// Whether the request is at fault rather than the key's state, so that `/v1/kv` responds with
    /// an error instead of `false`.
    var isError: Bool = false
}

/// The failures of a transaction, which changed nothing.
struct KVFailures: Error, Sendable {
    let all: [KVFailure]
}
