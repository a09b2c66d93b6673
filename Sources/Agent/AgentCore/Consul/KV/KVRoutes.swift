import KVClient
import MartletJSONCoding
import NIOCore

/// The routes below `/v1/kv/`.
struct KVRoutes: Sendable {
    private static let maxBodyBytes: Int = 512 << 10
    static let denial: String =
        "Permission denied: the key is reserved, or outside of every --consul-kv-prefix"

    let sessions: SessionStore
    let queries: KVQueries

    private var store: KVStore { sessions.keys }

    func respond(to request: ConsulRequest, key: [UInt8]) async throws(ConsulError) -> HTTPReply {
        try request.require(.GET, .PUT, .DELETE)
        let isRead = request.head.method == .GET
        let kind: KVSelection.Kind =
            if isRead, request.has("keys") {
                .names
            } else if request.head.method != .PUT, request.has("recurse") { .tree } else { .key }
        let selection = KVSelection(key: key, kind: kind)
        try checkExposed(selection)
        guard isRead else { return try await write(request, selection) }
        let separator: [UInt8] =
            kind == .names ? Array((request["separator"] ?? request["seperator"] ?? "").utf8) : []
        let reading = try await queries.query(
            selection, separator: separator, BlockingOptions(request),
            allowsStale: request.has("stale"))
        var snapshot: KVSnapshot = reading.snapshot
        try snapshot.revealEnds(
            on: sessions.node, kind: kind, isConsistent: request.has("consistent"))
        return await EventLoopExecutor.offLoop(if: snapshot.isLarge) {
            Self.response(snapshot, selection, separator, request).indexed(reading)
        }
    }

    private func checkExposed(_ selection: KVSelection) throws(ConsulError) {
        let key = selection.key
        let isKey = selection.kind == .key
        guard !isKey || !key.isEmpty else { throw ConsulError(.badRequest, "Missing key name") }
        guard isKey ? store.exposed.contains(key) : !store.exposed.intervals(under: key).isEmpty
        else { throw ConsulError(.forbidden, Self.denial) }
    }

    // MARK: - Reads

    private static func response(
        _ snapshot: KVSnapshot, _ selection: KVSelection, _ separator: [UInt8],
        _ request: ConsulRequest
    ) -> HTTPReply {
        guard let first = snapshot.entries.first else {
            let isRoot = selection.kind == .names && selection.key.isEmpty
            return isRoot ? HTTPReply(.array([])) : HTTPReply(text: "", .notFound)
        }
        switch selection.kind {
        case .names:
            let listing = KVListing(prefix: selection.key, separator: separator)
            return HTTPReply(list: listing.names(of: snapshot.entries.lazy.map { $0.pair.key })) {
                JSON.string(String(decoding: $0, as: UTF8.self)).append(to: &$1)
            }
        case .key where request.has("raw"):
            // A browser must not run a stored page.
            return HTTPReply(
                type: "text/plain; charset=utf-8",
                headers: [
                    "X-Content-Type-Options": "nosniff", "Content-Security-Policy": "sandbox",
                ],
                body: ByteBuffer(bytes: first.pair.value))
        case .key, .tree, .sessions:
            return HTTPReply(list: snapshot.entries) { $0.appendJSON(to: &$1) }
        }
    }

    // MARK: - Writes

    static func checkSize(_ request: ConsulRequest) throws(ConsulError) {
        guard request.body.count <= maxBodyBytes else {
            throw ConsulError(
                .payloadTooLarge, "Request body too large, max size: \(maxBodyBytes) bytes")
        }
    }

    private func write(
        _ request: ConsulRequest, _ selection: KVSelection
    ) async throws(ConsulError) -> HTTPReply {
        let operation: KVOperation = try Self.operation(request, selection)
        try Self.checkSize(request)
        var succeeded: Bool = true
        if case .failure(let failures) = try await sessions.transact([operation]) {
            if let error = failures.all.first(where: \.isError) {
                throw ConsulError(.internalServerError, error.message)
            }
            succeeded = false
        }
        // Some clients compare the whole body with `true`.
        return HTTPReply(body: ByteBuffer(string: String(succeeded)))
    }

    private static func operation(
        _ request: ConsulRequest, _ selection: KVSelection
    ) throws(ConsulError) -> KVOperation {
        let isPut: Bool = request.head.method == .PUT
        let modes: [String] = (isPut ? ["cas", "acquire", "release"] : ["cas", "recurse"]).filter(
            request.has)
        guard modes.count <= 1 else {
            throw ConsulError(.badRequest, "Conflicting flags: \(modes.joined(separator: " and "))")
        }
        let verb: KVOperation.Verb =
            switch modes.first {
            case "cas": isPut ? .cas : .deleteCAS
            case "acquire": .lock
            case "release": .unlock
            case "recurse": .deleteTree
            default: isPut ? .set : .delete
            }
        return KVOperation(
            verb: verb, key: selection.key, value: request.body,
            flags: try number("flags", request) ?? 0,
            index: Int64(clamping: try number("cas", request) ?? 0),
            session: request["acquire"] ?? request["release"] ?? "")
    }

    private static func number(_ name: String, _ request: ConsulRequest) throws(ConsulError)
        -> UInt64?
    {
        guard request.has(name) else { return nil }
        guard let number = UInt64(request[name] ?? "") else {
            throw ConsulError(.internalServerError, "?\(name) must be an unsigned 64-bit integer")
        }
        return number
    }
}
