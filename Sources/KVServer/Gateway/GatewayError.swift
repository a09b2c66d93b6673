import EtcdWire
import MartletHTTP2
import MartletJSONCoding
import NIOHTTP1

/// The gateway's JSON form of an error. It has the properties of all etcd versions, because each
/// client expects those of the version that it was written for.
struct GatewayError {
    let status: GRPCStatus
    /// The cause and remedy, if they add to etcd's text.
    let detail: String
    let httpStatus: HTTPResponseStatus

    /// Creates an error. `httpStatus` defaults to the usual mapping of the gRPC code.
    init(_ status: GRPCStatus, detail: String = "", httpStatus: HTTPResponseStatus? = nil) {
        self.status = status
        self.detail = detail
        let number = status.code.httpStatus
        // NIO has no reason phrase for status 499.
        let usual: HTTPResponseStatus =
            status.code == .canceled
            ? .custom(code: UInt(number), reasonPhrase: "Client Closed Request")
            : HTTPResponseStatus(statusCode: number)
        self.httpStatus = httpStatus ?? usual
    }

    /// The body of a unary error response.
    var json: JSON {
        .object(
            [
                ("error", .string(status.message)), ("code", .integer(Int64(status.code.rawValue))),
                ("message", .string(status.message)),
            ] + details)
    }

    /// The final message of a failed stream.
    var streamJSON: JSON {
        let code = JSON.integer(Int64(status.code.rawValue))
        return .object([
            (
                "error",
                .object(
                    [
                        ("grpc_code", code), ("http_code", .integer(Int64(httpStatus.code))),
                        ("message", .string(status.message)),
                        ("http_status", .string(httpStatus.reasonPhrase)), ("code", code),
                    ] + details)
            )
        ])
    }

    /// The detail as a `google.rpc.DebugInfo`, which gRPC libraries understand.
    private var details: [(String, JSON)] {
        guard !detail.isEmpty else { return [] }
        let type = JSON.string("type.googleapis.com/google.rpc.DebugInfo")
        return [("details", .array([.object([("@type", type), ("detail", .string(detail))])]))]
    }
}
