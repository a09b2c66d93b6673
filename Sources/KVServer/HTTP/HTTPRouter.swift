import MartletTextDecoding
import NIOHTTP1

/// Maps HTTP paths to their handlers. Each endpoint is registered once, before the first
/// connection.
final class HTTPRouter {
    /// A handler that runs on the event loop and responds immediately or later.
    typealias Serve = (HTTPRequest, HTTPExchange) -> Void

    struct Endpoint {
        let methods: [HTTPMethod]
        /// Larger requests are rejected before their body is read.
        let maxBodyBytes: Int
        let serve: Serve
    }

    /// The body size tolerated where none is expected. Patroni, for example, sends one to
    /// `/version`.
    static let ignoredBodyBytes = 4 << 10

    /// The cross-origin policy for browser requests.
    let origins: Origins
    /// Moves a connection to the share of the user that a request's headers name.
    var identify: (ClientAccount, HTTPHeaders) -> Void = { _, _ in }
    /// The path that serves a browser's request for `/`. Other clients get 404 there, as from etcd.
    var homePage: String?
    private var endpoints: [String: Endpoint] = [:]

    init(origins: Origins = Origins()) { self.origins = origins }

    /// Registers a handler for a path. Allowing `GET` also allows `HEAD`.
    func on(
        _ path: String, _ methods: [HTTPMethod] = [.GET], maxBodyBytes: Int = ignoredBodyBytes,
        serve: @escaping Serve
    ) {
        precondition(endpoints[path] == nil, "\(path) is registered twice")
        endpoints[path] = Endpoint(methods: methods, maxBodyBytes: maxBodyBytes, serve: serve)
    }

    /// Handles CORS preflight requests. `Origins` supplies the response headers.
    private let preflight = Endpoint(
        methods: [.OPTIONS], maxBodyBytes: ignoredBodyBytes
    ) { _, exchange in exchange.respond(.ok, "") }

    enum Route {
        case endpoint(Endpoint)
        case unknownPath
        case wrongMethod(allowed: [HTTPMethod])
    }

    func route(_ method: HTTPMethod, _ path: String, _ headers: HTTPHeaders = [:]) -> Route {
        if path == "/", let homePage,
            headers["accept"].contains(where: { $0.contains("text/html") })
        {
            return route(method, homePage)
        }
        guard let endpoint = endpoints[path] else { return .unknownPath }
        if method == .OPTIONS { return .endpoint(preflight) }
        let isServed =
            endpoint.methods.contains(method)
            || (method == .HEAD && endpoint.methods.contains(.GET))
        return isServed ? .endpoint(endpoint) : .wrongMethod(allowed: endpoint.methods)
    }

    /// The registered paths, for the 404 response. Nested paths are shortened to their first
    /// component.
    var summary: String {
        let paths = endpoints.keys.map { path in
            let parts = path.split(separator: "/")
            return parts.count > 1 || path.hasSuffix("/") ? "/\(parts[0])/…" : path
        }
        return Set(paths).sorted().joined(separator: ", ")
    }
}

/// A completely received HTTP request.
struct HTTPRequest {
    let method: HTTPMethod
    /// The path without the query string.
    let path: String
    let query: URLQuery
    let headers: HTTPHeaders
    let body: [UInt8]
    /// Whether the member was already stopping when the headers arrived.
    var beganDuringStop: Bool = false

    init(_ head: HTTPRequestHead, body: [UInt8]) {
        method = head.method
        path = Self.path(of: head.uri)
        query = URLQuery(uri: head.uri)
        headers = head.headers
        self.body = body
    }

    /// Returns the first value of a query parameter.
    subscript(name: String) -> String? { query[name] }

    /// Returns all values of a query parameter.
    func values(_ name: String) -> [String] { query.values(name) }

    static func path(of uri: String) -> String { String(uri.prefix { $0 != "?" }) }
}
