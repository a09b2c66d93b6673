import MartletJSONCoding
import NIOCore
import NIOHTTP1

/// A complete HTTP response.
struct HTTPReply: Sendable {
    var status: HTTPResponseStatus = .ok
    var type: String = "application/json"
    var headers = HTTPHeaders()
    var body = ByteBuffer()
}

extension HTTPReply {
    init(_ json: JSON, _ status: HTTPResponseStatus = .ok) {
        self.init(status: status, body: ByteBuffer(string: json.text + "\n"))
    }

    init(text: String, _ status: HTTPResponseStatus = .ok) {
        self.init(status: status, type: "text/plain; charset=utf-8", body: ByteBuffer(string: text))
    }

    /// An error response with a JSON body.
    static func error(_ status: HTTPResponseStatus, _ text: String) -> HTTPReply {
        HTTPReply(.object([("error", .string(text))]), status)
    }
}
