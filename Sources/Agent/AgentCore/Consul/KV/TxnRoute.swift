import MartletByteCoding
import MartletJSONCoding
import NIOCore

/// The route `/v1/txn`, for keys.
struct TxnRoute: Sendable {
    private static let maxOperations: Int = 64
    private static let otherTargets: [String] = ["Node", "Service", "Check"]

    let sessions: SessionStore

    private var store: KVStore { sessions.keys }

    func respond(to request: ConsulRequest) async throws(ConsulError) -> HTTPReply {
        try request.require(.PUT)
        try KVRoutes.checkSize(request)
        let operations: [KVOperation] = try Self.operations(in: request.body)
        let isRead: Bool = !operations.contains(where: \.verb.writes)
        // As in Consul, a read validates the options of a query, although it never blocks.
        if isRead { _ = try BlockingOptions(request) }
        let rejections: [KVFailure] = operations.enumerated().compactMap { position, operation in
            rejection(of: operation).map { KVFailure(position: position, message: $0) }
        }
        let outcome: Result<[KVEvaluation.Result], KVFailures> =
            rejections.isEmpty
            ? try await sessions.transact(operations)
            : .failure(KVFailures(all: rejections))
        return Self.response(outcome, isRead: isRead)
    }

    private func rejection(of operation: KVOperation) -> String? {
        if operation.key.isEmpty, operation.verb != .deleteTree { return "Must provide key" }
        let isExposed: Bool =
            operation.verb.isTree
            ? !store.exposed.intervals(under: operation.key).isEmpty
            : store.exposed.contains(operation.key)
        return isExposed ? nil : KVRoutes.denial
    }

    private static func operations(in body: [UInt8]) throws(ConsulError) -> [KVOperation] {
        let nodes: [JSONNode] = try RequestFields.elements(RequestFields.parse(body), "the body")
        guard nodes.count <= maxOperations else {
            throw ConsulError(
                .payloadTooLarge,
                "Transaction contains too many operations (\(nodes.count) > \(maxOperations))")
        }
        var operations: [KVOperation] = []
        for node in nodes {
            let targets = try RequestFields(
                node, "an operation", known: ["kv", "node", "service", "check"])
            if let target = otherTargets.first(where: { targets[$0] != nil }) {
                throw .unsupported("\(target) operations in a transaction")
            }
            if let keyOperation = targets["KV"] { operations.append(try operation(keyOperation)) }
        }
        return operations
    }

    private static func operation(_ node: JSONNode) throws(ConsulError) -> KVOperation {
        let fields = try RequestFields(
            node, "KV",
            known: ["verb", "key", "value", "flags", "index", "session", "namespace", "partition"])
        // Without its padding, the text is more likely a value that was never encoded.
        let encoded: [UInt8] = (try fields.bytes("Value") ?? []).filter { $0 != 0x0a && $0 != 0x0d }
        guard encoded.count.isMultiple(of: 4), let value = Base64.decode(encoded) else {
            throw RequestFields.invalid("Value must be in base64, with padding")
        }
        return KVOperation(
            verb: KVOperation.Verb(try fields.string("Verb") ?? ""),
            key: try fields.bytes("Key") ?? [], value: value,
            flags: try fields.unsigned("Flags") ?? 0,
            index: Int64(clamping: try fields.unsigned("Index") ?? 0),
            session: try fields.string("Session") ?? "")
    }

    private static func response(
        _ outcome: Result<[KVEvaluation.Result], KVFailures>, isRead: Bool
    ) -> HTTPReply {
        var body: [UInt8] = Array(#"{"Results":"#.utf8)
        var errors: JSON = .null
        var response = HTTPReply()
        switch outcome {
        case .success(let entries):
            JSON.appendArray(entries, to: &body) { result, out in
                out.append(contentsOf: #"{"KV":"#.utf8)
                result.entry.appendJSON(withValue: result.hasValue, to: &out)
                out.append(UInt8(ascii: "}"))
            }
        case .failure(let failures):
            JSON.null.append(to: &body)
            response.status = .conflict
            errors = .array(
                failures.all.map {
                    .object([
                        ("OpIndex", .integer(Int64($0.position))), ("What", .string($0.message)),
                    ])
                })
        }
        var fields: [(String, JSON)] = [("Errors", errors)]
        if isRead {
            fields += [
                ("Index", .integer(0)), ("LastContact", .integer(0)), ("KnownLeader", .bool(true)),
                ("ConsistencyLevel", .string("")),
            ]
            response.headers = ["X-Consul-KnownLeader": "true", "X-Consul-LastContact": "0"]
        }
        for (name, value) in fields {
            body.append(contentsOf: #","\#(name)":"#.utf8)
            value.append(to: &body)
        }
        response.body = ByteBuffer(bytes: body + "}\n".utf8)
        return response
    }
}
