import JSONCoding
import KVClient
import NIOCore

/// The routes below `/v1/kv/`.
struct KVRoutes: Sendable {
    private static let maxValueBytes: Int = 512 << 10

    let store: KVStore
    let queries: KVQueries

    func respond(to request: ConsulRequest, key: [UInt8]) async throws(ConsulError) -> HTTPReply {
        try request.require(.GET, .PUT, .DELETE)
        guard !request.has("acquire"), !request.has("release") else {
            throw .unsupported("sessions and locks; use etcd's lock API")
        }
        let isRead = request.head.method == .GET
        let kind: KVSelection.Kind =
            if isRead, request.has("keys") {
                .names
            } else if request.head.method != .PUT, request.has("recurse") { .tree } else { .key }
        let selection = KVSelection(key: key, kind: kind)
        try checkExposed(selection)
        guard isRead else { return try await write(request, selection) }
        let options = try BlockingOptions(request)
        let reading = try await Self.onStore { try await queries.query(selection, options) }
        return Self.response(reading.snapshot, selection, request).indexed(reading.index)
    }

    private func checkExposed(_ selection: KVSelection) throws(ConsulError) {
        let (key, isKey) = (selection.key, selection.kind == .key)
        guard !isKey || !key.isEmpty else { throw ConsulError(.badRequest, "Missing key name") }
        guard isKey ? store.exposed.contains(key) : !store.exposed.intervals(under: key).isEmpty
        else {
            throw ConsulError(
                .forbidden,
                "Permission denied: the key is reserved, or outside of every --consul-kv-prefix")
        }
    }

    private static func onStore<Value>(
        _ call: () async throws -> Value
    ) async throws(ConsulError) -> Value {
        do {
            return try await call()
        } catch let error as KVClientError {
            throw ConsulError(store: error)
        } catch {
            throw ConsulError(.internalServerError, "\(error)")
        }
    }

    // MARK: - Reads

    private static func response(
        _ snapshot: KVSnapshot, _ selection: KVSelection, _ request: ConsulRequest
    ) -> HTTPReply {
        guard let first = snapshot.entries.first else {
            let isRoot = selection.kind == .names && selection.key.isEmpty
            return isRoot ? HTTPReply(.array([])) : HTTPReply(text: "", .notFound)
        }
        switch selection.kind {
        case .names:
            let separator = Array((request["separator"] ?? request["seperator"] ?? "").utf8)
            return HTTPReply(.strings(names(in: snapshot, under: selection.key, separator)))
        case .key where request.has("raw"):
            // A browser must not run a stored page.
            return HTTPReply(
                type: "text/plain; charset=utf-8",
                headers: [
                    "X-Content-Type-Options": "nosniff", "Content-Security-Policy": "sandbox",
                ],
                body: ByteBuffer(bytes: first.pair.value))
        case .key, .tree: return HTTPReply(.array(snapshot.entries.map(json)))
        }
    }

    /// Each name ends at the first separator after the prefix.
    private static func names(
        in snapshot: KVSnapshot, under prefix: [UInt8], _ separator: [UInt8]
    ) -> [String] {
        var names: [ArraySlice<UInt8>] = []
        for key in snapshot.entries.lazy.map({ Array($0.pair.key) }) {
            let cut =
                separator.isEmpty ? nil : key.dropFirst(prefix.count).firstRange(of: separator)
            let name = key[..<(cut?.upperBound ?? key.endIndex)]
            if name != names.last { names.append(name) }
        }
        return names.map { String(decoding: $0, as: UTF8.self) }
    }

    private static func json(_ pair: Etcd.KeyValue, flags: UInt64) -> JSON {
        .object([
            ("LockIndex", .integer(0)), ("Key", .string(pair.keyText)), ("Flags", .unsigned(flags)),
            ("Value", pair.value.isEmpty ? .null : .base64(pair.value)),
            ("CreateIndex", .integer(pair.createRevision)),
            ("ModifyIndex", .integer(pair.modRevision)),
        ])
    }

    // MARK: - Writes

    private func write(
        _ request: ConsulRequest, _ selection: KVSelection
    ) async throws(ConsulError) -> HTTPReply {
        let cas = try Self.number("cas", request).map { Int64(clamping: $0) }
        let flags = try Self.number("flags", request) ?? 0
        guard cas == nil || selection.kind == .key else {
            throw ConsulError(.badRequest, "Conflicting flags: cas and recurse")
        }
        guard request.body.count <= Self.maxValueBytes else {
            throw ConsulError(
                .payloadTooLarge, "Request body too large, max size: \(Self.maxValueBytes) bytes")
        }
        let succeeded = try await Self.onStore {
            if request.head.method == .PUT {
                return try await store.put(selection.key, request.body, flags: flags, cas: cas)
            }
            if selection.kind == .key { return try await store.delete(selection.key, cas: cas) }
            try await store.deleteTree(selection.key)
            return true
        }
        // Some clients compare the whole body with `true`.
        return HTTPReply(body: ByteBuffer(string: String(succeeded)))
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
