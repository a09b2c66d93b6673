import Crypto
import EtcdWire
import MartletByteCoding
import NIOHTTP1

/// A WebSocket upgrade request (RFC 6455 section 4.2).
struct WebSocketHandshake {
    /// The headers of the 101 response.
    let responseHeaders: [(name: String, value: String)]
    /// The token sent in `Sec-WebSocket-Protocol`, as with etcd's gateway. Browsers cannot set
    /// other headers on a WebSocket.
    let token: String?

    enum Rejection: String, Error {
        case none = "use POST, or upgrade to a WebSocket"
        case version = "only WebSocket version 13 is supported"
        case key = "the Sec-WebSocket-Key header is missing"

        var httpStatus: HTTPResponseStatus {
            switch self {
            case .none: .methodNotAllowed
            case .version: .upgradeRequired
            case .key: .badRequest
            }
        }

        var code: GRPCStatusCode {
            switch self {
            case .none: .unimplemented
            case .version, .key: .invalidArgument
            }
        }
    }

    init(_ headers: HTTPHeaders) throws(Rejection) {
        guard headers[canonicalForm: "upgrade"].contains(where: { $0.lowercased() == "websocket" })
        else { throw .none }
        guard headers.first(name: "sec-websocket-version") == "13" else { throw .version }
        guard let key = headers.first(name: "sec-websocket-key") else { throw .key }
        let magic = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        let digest = Array(Insecure.SHA1.hash(data: Array((key + magic).utf8)))
        var response = [
            ("upgrade", "websocket"), ("connection", "upgrade"),
            ("sec-websocket-accept", Base64.encode(digest)),
        ]
        let protocols = headers[canonicalForm: "sec-websocket-protocol"]
        let isBearer = protocols.count == 2 && protocols[0] == "Bearer"
        if isBearer { response.append(("sec-websocket-protocol", "Bearer")) }
        token = isBearer ? String(protocols[1]) : nil
        self.responseHeaders = response
    }
}
