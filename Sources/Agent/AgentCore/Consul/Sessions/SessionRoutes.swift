import KVClient
import MartletConsulRecords
import MartletJSONCoding
import NIOCore

/// The routes below `/v1/session/`.
struct SessionRoutes: Sendable {
    let sessions: SessionStore
    let checks: SessionChecks
    let queries: KVQueries

    func respond(to request: ConsulRequest, path: String) async throws(ConsulError) -> HTTPReply {
        guard !sessions.keys.exposed.intervals(under: []).isEmpty else {
            throw ConsulError(
                .forbidden, "Permission denied: sessions need a --consul-kv-prefix other than none")
        }
        let action: Substring = path.prefix { $0 != "/" }
        let argument = String(path[action.endIndex...].dropFirst())
        switch action {
        case "create" where argument.isEmpty:
            try request.require(.PUT)
            let body = try SessionBody(request.body, id: SessionID.random(), node: sessions.node)
            try await checks.create(body)
            return HTTPReply(.object([("ID", .string(body.record.id))]))
        case "renew":
            try request.require(.PUT)
            let id: String = try Self.id(argument)
            guard let found = try await ConsulError.onStore({ try await sessions.renew(id) }) else {
                throw ConsulError(.notFound, "Session id '\(argument)' not found")
            }
            return Self.response(found)
        case "destroy":
            try request.require(.PUT)
            try await sessions.destroy(Self.id(argument))
            return HTTPReply(body: ByteBuffer(string: "true"))
        case "info": return try await read(request, id: Self.id(argument))
        case "list" where argument.isEmpty: return try await read(request)
        case "node":
            guard !argument.isEmpty else { throw ConsulError(.badRequest, "Missing node name") }
            return try await read(request, node: argument.lowercased())
        default: throw .unsupported("\(ConsulRequest.root)session/\(path)")
        }
    }

    private static func id(_ text: String) throws(ConsulError) -> String {
        guard !text.isEmpty else { throw ConsulError(.badRequest, "Missing session") }
        if let problem = SessionID.problem(text) {
            throw ConsulError(.internalServerError, problem)
        }
        return text.lowercased()
    }

    private func read(
        _ request: ConsulRequest, id: String = "", node: String? = nil
    ) async throws(ConsulError) -> HTTPReply {
        try request.require(.GET)
        let reading: KVQueries.Reading = try await queries.query(
            KVSelection(key: Array(id.utf8), kind: .sessions), BlockingOptions(request),
            allowsStale: request.has("stale"))
        return await EventLoopExecutor.offLoop(if: reading.snapshot.isLarge) {
            Self.response(reading.snapshot, node: node).indexed(reading)
        }
    }

    private static func response(_ found: KVSnapshot, node: String? = nil) -> HTTPReply {
        let sessions: [(KVEntry, SessionRecord)] = zip(found.entries, found.sessions).filter {
            node == nil || $1.node.lowercased() == node
        }
        return HTTPReply(list: sessions) { session, body in
            let (pair, record): (Etcd.KeyValue, SessionRecord) = (session.0.pair, session.1)
            let checks: [JSON] = record.serviceChecks.map {
                .object([("ID", .string($0)), ("Namespace", .string(""))])
            }
            let others: [(String, JSON)] = [
                ("ServiceChecks", checks.isEmpty ? .null : .array(checks)),
                ("CreateIndex", .integer(pair.createRevision)),
                ("ModifyIndex", .integer(pair.modRevision)),
            ]
            JSON.object([("ID", .string(record.id))] + record.fields + others).append(to: &body)
        }
    }
}
