import EtcdWire
import MartletTextDecoding
import NIOHPACK

/// The parsed headers of a request. A connection's requests with identical headers share one
/// instance.
public final class RequestHead: Sendable {
    /// The method's path, such as `/etcdserverpb.KV/Put`.
    public let path: String
    /// The API method that the path names; nil if it is unknown.
    public let method: RPCMethod?
    /// The client's timeout (`grpc-timeout`); nil if it set none.
    public let timeoutNanoseconds: Int64?
    /// Whether the request must fail while the member has no leader (`hasleader: true`).
    public let requiresLeader: Bool
    /// The authentication token, from the metadata `token` or else `authorization`.
    public let token: String?
    /// The client's reason for a change, decoded from the percent-encoded `martlet-reason` header.
    public let reason: String?
    /// Whether messages may be compressed (`grpc-encoding: gzip`).
    let sendsGzip: Bool
    /// Whether this is a plain HTTP request, whose body has no gRPC framing.
    let isPlainHTTP: Bool
    /// All header fields, in the order received.
    public let fields: HPACKHeaders

    init(
        path: String, timeoutNanoseconds: Int64?, requiresLeader: Bool, token: String?,
        reason: String? = nil, sendsGzip: Bool = false, isPlainHTTP: Bool = false,
        fields: HPACKHeaders
    ) {
        self.path = path
        self.method = RPCMethod(path: path)
        self.timeoutNanoseconds = timeoutNanoseconds
        self.requiresLeader = requiresLeader
        self.token = token
        self.reason = reason.map(PercentCoding.decode)
        self.sendsGzip = sendsGzip
        self.isPlainHTTP = isPlainHTTP
        self.fields = fields
    }
}

/// The result of validating a block of request headers.
package enum RequestVerdict {
    /// A valid request, with the body length from `content-length`, or -1 without that header.
    case accepted(RequestHead, promisedBodyBytes: Int)
    /// A request that is not gRPC or uses an unsupported feature. It gets this error response
    /// immediately.
    case rejected(httpStatus: Int, GRPCStatus, extra: [(name: String, value: String)])
    /// A malformed HTTP/2 request (RFC 9113 section 8.1.1), which is a stream error.
    case malformed
    /// Trailers, which have no meaning in a request.
    case trailers

    /// Validates the fields of a header block.
    static func parse(
        _ fields: HPACKHeaders, opening: Bool, maximumBytes: Int = .max,
        acceptsPlainHTTP: Bool = false
    ) -> RequestVerdict {
        let byteCount = fields.reduce(0) { $0 + $1.name.utf8.count + $1.value.utf8.count + 32 }
        guard byteCount <= maximumBytes else {
            // Oversized trailers are harmless, because they are discarded.
            let text = "grpc: received \(byteCount) bytes of metadata, \(maximumBytes) are allowed"
            return opening
                ? .rejected(httpStatus: 200, GRPCStatus(.resourceExhausted, text), extra: [])
                : .trailers
        }
        guard let parts = RequestParts(fields, opening: opening) else { return .malformed }
        guard opening else { return .trailers }
        guard let method = parts.method, let path = parts.path, parts.scheme != nil,
            path.utf8.first == UInt8(ascii: "/") || (path == "*" && method == "OPTIONS")
        else { return .malformed }
        if acceptsPlainHTTP, !isGRPC(contentType: parts.contentType) {
            let head = RequestHead(
                path: path, timeoutNanoseconds: nil, requiresLeader: false, token: nil,
                isPlainHTTP: true, fields: fields)
            return .accepted(head, promisedBodyBytes: parts.contentLength)
        }
        return verdict(method: method, path: path, parts: parts)
    }

    private static func verdict(
        method: String, path: String, parts: RequestParts
    ) -> RequestVerdict {
        guard method == "POST" else {
            return .rejected(
                httpStatus: 405,
                GRPCStatus(.internal, "http2: request method \"\(method)\" should be POST"),
                extra: [("allow", "POST")])
        }
        guard isGRPC(contentType: parts.contentType) else {
            return .rejected(
                httpStatus: 415,
                GRPCStatus(.unknown, "invalid gRPC request content-type \"\(parts.contentType)\""),
                extra: [])
        }
        if let encoding = parts.encoding, encoding != "identity", encoding != "gzip" {
            let text = "grpc: Decompressor is not installed for grpc-encoding \"\(encoding)\""
            return .rejected(
                httpStatus: 200, GRPCStatus(.unimplemented, text),
                extra: [("grpc-accept-encoding", "identity,gzip")])
        }
        var timeoutNanoseconds: Int64?
        if let text = parts.timeout {
            guard let value = GRPCTimeout.parse(text) else {
                return .rejected(
                    httpStatus: 200,
                    GRPCStatus(.internal, "malformed grpc-timeout: \"\(text)\""), extra: [])
            }
            timeoutNanoseconds = value
        }
        let head = RequestHead(
            path: path, timeoutNanoseconds: timeoutNanoseconds,
            requiresLeader: parts.requiresLeader, token: parts.token ?? parts.authorization,
            reason: parts.reason, sendsGzip: parts.encoding == "gzip", fields: parts.fields)
        return .accepted(head, promisedBodyBytes: parts.contentLength)
    }

    /// Returns whether the content type is `application/grpc`, alone or followed by `+` or `;`.
    static func isGRPC(contentType: String) -> Bool {
        let prefix = "application/grpc"
        guard contentType.lowercased().hasPrefix(prefix) else { return false }
        let rest = contentType.utf8.dropFirst(prefix.utf8.count)
        return rest.isEmpty || rest.first == UInt8(ascii: "+") || rest.first == UInt8(ascii: ";")
    }
}

/// The parsed fields of a request head. The initializer fails if they violate RFC 9113 section 8.
private struct RequestParts {
    let fields: HPACKHeaders
    var method: String?
    var scheme: String?
    var path: String?
    var hasAuthority = false
    var contentType = ""
    var contentLength = -1
    var timeout: String?
    var encoding: String?
    var requiresLeader = false
    var token: String?
    var authorization: String?
    var reason: String?

    init?(_ fields: HPACKHeaders, opening: Bool) {
        self.fields = fields
        var seesRegularField = false
        for (name, value, _) in fields {
            guard FieldRules.isValid(value: value) else { return nil }
            if name.utf8.first == UInt8(ascii: ":") {
                guard opening, !seesRegularField, takePseudo(name, value) else { return nil }
            } else {
                seesRegularField = true
                guard FieldRules.isValid(name: name), takeRegular(name, value) else { return nil }
            }
        }
    }

    /// Stores a pseudo-header field. Returns false if it is unknown or repeated.
    private mutating func takePseudo(_ name: String, _ value: String) -> Bool {
        switch name {
        case ":method":
            guard method == nil else { return false }
            method = value
        case ":scheme":
            guard scheme == nil else { return false }
            scheme = value
        case ":path":
            guard path == nil, !value.isEmpty else { return false }
            path = value
        case ":authority":
            guard !hasAuthority else { return false }
            hasAuthority = true
        default: return false
        }
        return true
    }

    private mutating func takeRegular(_ name: String, _ value: String) -> Bool {
        switch name {
        case "content-type": contentType = value
        case "content-length":
            guard contentLength < 0, let length = FieldRules.contentLength(value) else {
                return false
            }
            contentLength = length
        case "te": return value == "trailers"
        case "grpc-timeout": timeout = value
        case "grpc-encoding": encoding = value
        case "hasleader": requiresLeader = value == "true"
        case "token": token = value
        case "authorization": authorization = value
        case "martlet-reason": reason = value
        case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
            return false
        default: break
        }
        return true
    }
}

/// Validates field names and values (RFC 9113 section 8.2.1).
enum FieldRules {
    static func isValid(name: String) -> Bool {
        !name.isEmpty
            && name.utf8.allSatisfy { byte in
                byte > 0x20 && byte < 0x7f && byte != UInt8(ascii: ":")
                    && !(byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z"))
            }
    }

    static func isValid(value: String) -> Bool {
        value.utf8.allSatisfy { $0 != 0 && $0 != UInt8(ascii: "\r") && $0 != UInt8(ascii: "\n") }
            && (try? UntrustedText.accept(value)) != nil
    }

    /// Parses a value that consists only of digits and fits an `Int`.
    static func contentLength(_ value: String) -> Int? {
        guard !value.isEmpty, value.utf8.allSatisfy({ $0 >= 0x30 && $0 <= 0x39 }) else {
            return nil
        }
        return Int(value)
    }
}

/// The format of the `grpc-timeout` header: at most eight digits and a unit.
enum GRPCTimeout {
    private static let units: [(symbol: UInt8, nanoseconds: Int64)] = [
        (UInt8(ascii: "n"), 1), (UInt8(ascii: "u"), 1_000), (UInt8(ascii: "m"), 1_000_000),
        (UInt8(ascii: "S"), 1_000_000_000), (UInt8(ascii: "M"), 60_000_000_000),
        (UInt8(ascii: "H"), 3_600_000_000_000),
    ]

    /// Returns the timeout in nanoseconds, or nil if the text is invalid. A value that overflows
    /// `Int64`, such as 99,999,999 hours, is clamped.
    static func parse(_ text: String) -> Int64? {
        guard let symbol = text.utf8.last,
            let unit = units.first(where: { $0.symbol == symbol })
        else { return nil }
        let digits = text.utf8.dropLast()
        guard (1...8).contains(digits.count), digits.allSatisfy({ $0 >= 0x30 && $0 <= 0x39 })
        else { return nil }
        let count = digits.reduce(Int64(0)) { $0 * 10 + Int64($1 - 0x30) }
        let (product, overflow) = count.multipliedReportingOverflow(by: unit.nanoseconds)
        return overflow ? .max : product
    }

    /// Formats a timeout in the finest unit that fits in eight digits, rounding up.
    static func format(nanoseconds: Int64) -> String {
        let nanoseconds = max(nanoseconds, 1)
        for unit in units {
            let whole = nanoseconds / unit.nanoseconds
            let count = nanoseconds % unit.nanoseconds == 0 ? whole : whole + 1
            if count <= 99_999_999 {
                return "\(count)\(Character(UnicodeScalar(unit.symbol)))"
            }
        }
        return "99999999H"
    }
}
