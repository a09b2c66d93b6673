import KVClient
import MartletSettings
import MartletTextDecoding
import NIOCore
import NIOHTTP1

/// A failed request: Consul's status code, and the cause as plain text.
struct ConsulError: Error, Sendable {
    let status: HTTPResponseStatus
    let message: String

    init(_ status: HTTPResponseStatus, _ message: String) {
        self.status = status
        self.message = message
    }

    /// Never 404, which clients read as "no such key".
    init(store error: KVClientError) {
        switch error.kind {
        case .refused(.invalidArgument): self.init(.badRequest, "\(error)")
        case .refused(.permissionDenied):
            self.init(.forbidden, "Permission denied for the agent's user: \(error)")
        default: self.init(.internalServerError, "\(error)")
        }
    }

    static func unsupported(_ what: String) -> ConsulError {
        ConsulError(.notImplemented, "kvagent does not support \(what)")
    }
}

/// A request below `/v1/`.
struct ConsulRequest: Sendable {
    static let root: String = "/v1/"

    let head: HTTPRequestHead
    let body: [UInt8]
    /// The decoded path after `root`. Keys need not be UTF-8.
    let path: [UInt8]
    private let query: URLQuery

    init(_ head: HTTPRequestHead, body: ByteBuffer?) {
        self.head = head
        self.body = body.map { Array($0.readableBytesView) } ?? []
        let target = head.uri.utf8.dropFirst(Self.root.utf8.count)
        let path = target.prefix { $0 != UInt8(ascii: "?") }
        self.path = PercentEncoding.decode(path)
        query = URLQuery(uri: head.uri)
    }

    func has(_ name: String) -> Bool { query[name] != nil }

    /// The first value of a parameter; nil if it is absent or empty.
    subscript(name: String) -> String? {
        query[name].flatMap { $0.isEmpty ? nil : $0 }
    }

    func values(_ name: String) -> [String] { query.values(name) }

    func require(_ methods: HTTPMethod...) throws(ConsulError) {
        guard !methods.contains(head.method) else { return }
        let allowed = methods.map(\.rawValue).joined(separator: " or ")
        throw ConsulError(.methodNotAllowed, "method \(head.method) not allowed; use \(allowed)")
    }

    /// A boolean parameter, which is true when it has no value.
    func flag(_ name: String) throws(ConsulError) -> Bool {
        guard let text = self[name] else { return has(name) }
        guard let value = GoNumber.truth(text) else {
            throw ConsulError(.badRequest, "Invalid value for ?\(name); use true or false")
        }
        return value
    }
}

/// The `index` and `wait` of a blocking query.
struct BlockingOptions: Sendable {
    private static let defaultWait: TimeAmount = .minutes(5)
    private static let longestWait: TimeAmount = .minutes(10)

    /// The response is held until its index exceeds this one; 0 does not block.
    let index: Int64
    let deadline: NIODeadline

    init(_ request: ConsulRequest) throws(ConsulError) {
        guard let index = UInt64(request["index"] ?? "0") else {
            throw ConsulError(.badRequest, "Invalid index; send the last X-Consul-Index")
        }
        guard let wait = GoDuration.signedNanoseconds(request["wait"] ?? "0s") else {
            throw ConsulError(.badRequest, "Invalid wait time; write it with a unit, as in 30s")
        }
        guard !(request.has("stale") && request.has("consistent")) else {
            throw ConsulError(.badRequest, "Cannot specify ?stale with ?consistent")
        }
        self.index = Int64(clamping: index)
        deadline =
            .now() + (wait > 0 ? min(.nanoseconds(wait), Self.longestWait) : Self.defaultWait)
    }

    var mayWait: Bool { !Task.isCancelled && .now() < deadline }
}

extension HTTPReply {
    /// Adds the headers of a query that can block.
    func indexed(_ index: Int64, hasLeader: Bool = true) -> HTTPReply {
        var response = self
        response.headers.add(name: "X-Consul-Index", value: String(max(index, 1)))
        response.headers.add(name: "X-Consul-KnownLeader", value: hasLeader ? "true" : "false")
        response.headers.add(name: "X-Consul-LastContact", value: "0")
        return response
    }
}
