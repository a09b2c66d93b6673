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
    private static let maxPendingBytes: Int = 8 << 10

    init(_ json: JSON, _ status: HTTPResponseStatus = .ok) {
        self.init(status: status, body: ByteBuffer(string: json.text + "\n"))
    }

    /// A JSON array. A list can be long, so it moves to the body in pieces: that grows in place,
    /// whereas an array is copied to fresh pages at each doubling.
    init<Element>(list: [Element], append: (Element, inout [UInt8]) -> Void) {
        var body: ByteBuffer = ByteBuffer()
        var pending: [UInt8] = []
        JSON.appendArray(list, to: &pending) { element, pending in
            append(element, &pending)
            guard pending.count >= Self.maxPendingBytes else { return }
            body.writeBytes(pending)
            pending.removeAll(keepingCapacity: true)
        }
        pending.append(UInt8(ascii: "\n"))
        body.writeBytes(pending)
        self.init(body: body)
    }

    init(text: String, _ status: HTTPResponseStatus = .ok) {
        self.init(status: status, type: "text/plain; charset=utf-8", body: ByteBuffer(string: text))
    }

    /// An error response with a JSON body.
    static func error(_ status: HTTPResponseStatus, _ text: String) -> HTTPReply {
        HTTPReply(.object([("error", .string(text))]), status)
    }
}
