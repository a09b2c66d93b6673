import EtcdJSON
import EtcdWire
import Logging
import MartletHTTP2
import MartletJSONCoding
import NIOCore
import NIOHTTP1

/// Serves the API as JSON over HTTP/1.1, for clients without gRPC. `EtcdJSON` defines the format.
///
/// Each request goes to `EtcdService` as if it had arrived over gRPC, and a `GatewayRequest`
/// converts the responses to JSON.
final class Gateway {
    /// `/v3beta/` is etcd 3.3's prefix, which later versions still accept.
    private static let prefixes = ["/v3/", "/v3beta/"]
    /// The maximum number of messages in one request to a client-streaming method.
    static let maxMessages = 1_000
    private static let unknownFieldInterval: TimeAmount = .minutes(1)

    private let service: EtcdService
    private let admission: Admission
    private let drainedBytes: Int
    private let maxBodyBytes: Int
    private let logger: Logger
    /// When an unknown field may be logged again. One noisy client must not hide other methods.
    private var nextWarnings: [MessageName: NIODeadline] = [:]
    /// Set during shutdown, to reject new requests and those that could stay open for ever.
    var isStopping = false

    /// - Parameter maxMessageBytes: The maximum gRPC message size. A JSON body may be twice as
    ///   large, because base64 adds a third, and field names and whitespace add more.
    init(
        service: EtcdService, admission: Admission, maxMessageBytes: Int, drainedBytes: Int,
        logger: Logger
    ) {
        self.logger = logger
        self.service = service
        self.admission = admission
        self.drainedBytes = drainedBytes
        maxBodyBytes = 2 * maxMessageBytes
    }

    func register(at router: HTTPRouter) {
        router.identify = { [admission] account, headers in
            for (name, token) in Self.metadata(of: headers) where name == "authorization" {
                return admission.identify(account, by: token)
            }
        }
        for method in RPCMethod.allCases {
            let paths = [method.gatewayPath, method.legacyGatewayPath].compactMap(\.self)
            for path in Self.prefixes.flatMap({ prefix in paths.map { prefix + $0 } }) {
                // Streaming methods also accept a WebSocket, whose handshake is a GET.
                let methods: [HTTPMethod] = method.isServerStreaming ? [.POST, .GET] : [.POST]
                router.on(path, methods, maxBodyBytes: maxBodyBytes) {
                    [unowned self] request, exchange in
                    if isStopping, request.beganDuringStop || method.mayWaitLong {
                        call(method, exchange).call.reject(GRPCStatus(EtcdError.stopped))
                    } else if request.method == .POST {
                        serve(method, request, exchange)
                    } else {
                        openSocket(method, request, exchange)
                    }
                }
            }
        }
    }

    /// Returns the method's request type and a new `GatewayRequest` that responds through `outlet`.
    private func call(
        _ method: RPCMethod, _ outlet: any GatewayOutlet
    ) -> (request: MessageName, call: GatewayRequest) {
        guard let names = method.messageNames else {
            preconditionFailure("the gateway serves only methods from the .proto files")
        }
        let call = GatewayRequest(
            method, answering: names.response, outlet, service: service, drainedBytes: drainedBytes)
        return (names.request, call)
    }

    /// Ignores unknown fields as etcd does, but logs them, because a typo changes what a request does.
    private func parse(
        _ text: [UInt8], as name: MessageName, for call: GatewayRequest, maxCount: Int
    ) throws(JSONReader.ParseError) -> [[UInt8]] {
        var unknown: String?
        let messages = try name.messages(inJSON: text, maxCount: maxCount, firstUnknown: &unknown)
        if let unknown, nextWarnings[name, default: .distantPast] <= .now() {
            nextWarnings[name] = .now() + Self.unknownFieldInterval
            logger.warning(
                "ignoring an unknown field in a JSON request",
                metadata: ["field": "\(unknown)", "from": "\(call.remoteAddress?.text ?? "?")"])
        }
        return messages
    }

    private func serve(_ method: RPCMethod, _ request: HTTPRequest, _ exchange: HTTPExchange) {
        let (name, call) = call(method, exchange)
        do throws(JSONReader.ParseError) {
            var messages = try parse(
                request.body, as: name, for: call,
                maxCount: method.isClientStreaming ? Self.maxMessages : 1)
            if messages.isEmpty {
                guard !method.isClientStreaming else {
                    throw JSONReader.ParseError(
                        "the body is empty; a streaming request needs at least one message")
                }
                messages = [[]]
            }
            exchange.detectsDisconnect = true
            guard call.open(metadata: Self.metadata(of: request.headers)) else { return }
            for (place, message) in messages.enumerated() {
                call.receive(message, isLast: place == messages.count - 1)
            }
        } catch {
            call.reject(GRPCStatus(.invalidArgument, error.description))
        }
    }

    /// Upgrades the connection to a WebSocket, which carries the stream until either side closes
    /// it.
    private func openSocket(_ method: RPCMethod, _ request: HTTPRequest, _ exchange: HTTPExchange) {
        let handshake: WebSocketHandshake
        do throws(WebSocketHandshake.Rejection) {
            handshake = try WebSocketHandshake(request.headers)
        } catch {
            let status = GRPCStatus(error.code, error.rawValue)
            let rejection = GatewayError(status, httpStatus: error.httpStatus)
            return exchange.respond(
                error.httpStatus, rejection.streamJSON.text + "\n", headers: [("allow", "POST")])
        }
        var metadata = Self.metadata(of: request.headers)
        if let token = handshake.token { metadata.append(("authorization", token)) }
        let socket = WebSocket(account: exchange.account) { [unowned self] socket in
            let (name, call) = call(method, socket)
            guard call.open(metadata: metadata) else { return }
            socket.received = { [unowned self] text in
                do throws(JSONReader.ParseError) {
                    let messages = try parse(text, as: name, for: call, maxCount: Self.maxMessages)
                    for message in messages { call.receive(message, isLast: false) }
                } catch {
                    call.abort(GRPCStatus(.invalidArgument, error.description))
                }
            }
        }
        exchange.upgrade(
            handshake.responseHeaders, to: socket.handlers(maxMessageBytes: maxBodyBytes))
    }

    /// Returns the headers that become gRPC metadata. As in etcd's gateway, these are the token,
    /// the timeout and the `grpc-metadata-` headers. `traceparent` is forwarded too, although etcd
    /// drops it.
    private static func metadata(of headers: HTTPHeaders) -> [(name: String, value: String)] {
        let prefix = "grpc-metadata-"
        return headers.compactMap { header in
            let name = header.name.lowercased()
            if name == "grpc-timeout" || name == "traceparent" { return (name, header.value) }
            if name.hasPrefix(prefix) {
                return (String(name.dropFirst(prefix.count)), header.value)
            }
            guard name == "authorization" else { return nil }
            let scheme = "bearer "
            let isBearer = header.value.lowercased().hasPrefix(scheme)
            return (name, isBearer ? String(header.value.dropFirst(scheme.count)) : header.value)
        }
    }
}
