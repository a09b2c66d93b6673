import MartletHTTP1Client
import MartletProbing
import MartletTextDecoding
import NIOCore
import NIOHTTP1

/// The request of an HTTP check, validated so that it can be sent as it is.
struct ProbeRequest: HTTPCheck {
    /// Headers whose values are not credentials, and stay readable in a check's output.
    private static let publicHeaders: Set<String> = [
        "accept", "accept-encoding", "accept-language", "cache-control", "connection",
        "content-type", "host", "user-agent", "x-forwarded-proto",
    ]
    /// Headers that are not forwarded to another origin.
    private static let originHeaders = [
        "authorization", "cookie", "host", "origin", "proxy-authorization",
    ]
    /// What Consul sends unless the check sets these headers. Firewalls reject requests without
    /// them, and log filters match the user agent.
    private static let defaultHeaders: [(name: String, value: String)] = [
        ("User-Agent", "Consul Health Check"), ("Accept", "text/plain, text/*, */*"),
    ]
    /// Shorter query values are options such as `full=true`.
    private static let shortestQuerySecretBytes: Int = 8
    private static let maxResponseBytes: Int = 2_048
    /// The status decides the check, so a body that never ends delays it only by this time.
    private static let bodyWait: TimeAmount = .seconds(1)

    private(set) var url: CheckURL
    private(set) var body: String
    private var method: HTTPMethod
    private var headers = HTTPHeaders()
    private let followsRedirects: Bool
    private let passwords: [String]
    private var secrets = ValueRedactor()

    /// - Throws: an error that does not quote the request, which may hold credentials.
    init(_ check: CheckDefinition.Request) throws(DefinitionError) {
        do {
            url = try CheckURL(check.url)
        } catch {
            throw DefinitionError(
                cause: "http is not a valid URL: \(error)",
                remedy: "write it as http://HOST:PORT/PATH")
        }
        guard Self.isToken(check.method) else {
            throw DefinitionError(
                cause: "method is not a valid HTTP method", remedy: "use one word, such as GET")
        }
        method = HTTPMethod(rawValue: check.method)
        body = check.body
        followsRedirects = check.followsRedirects
        passwords = url.passwords
        for field in check.header { try add(field) }
        if let token = url.basicToken, !headers.contains(name: "authorization") {
            headers.add(name: "authorization", value: "Basic \(token)")
        }
        let query = url.target.utf8.drop { $0 != UInt8(ascii: "?") }
        for parameter in query.split(separator: UInt8(ascii: "&")) {
            let value = parameter.drop { $0 != UInt8(ascii: "=") }.dropFirst()
            guard value.count >= Self.shortestQuerySecretBytes else { continue }
            secrets.add(Array(value))
            secrets.add(PercentEncoding.decode(value))
        }
    }

    private mutating func add(_ field: CheckDefinition.Request.Field) throws(DefinitionError) {
        guard Self.isToken(field.name) else {
            throw DefinitionError(
                cause: "header has an invalid name",
                remedy: "use letters, digits and hyphens, and write the value separately")
        }
        let isPrintable: (UInt8) -> Bool = { $0 >= 0x20 && $0 != 0x7f }
        guard field.value.utf8.allSatisfy({ $0 == 0x09 || isPrintable($0) }) else {
            throw DefinitionError(
                cause: "the header \(field.name) contains a line break or control character",
                remedy: "remove it; a token read from a file often ends with a newline")
        }
        headers.add(name: field.name, value: field.value)
        if !Self.publicHeaders.contains(field.name.lowercased()) {
            secrets.add(Array(field.value.utf8))
        }
    }

    /// RFC 9110, section 5.6.2.
    private static func isToken(_ text: String) -> Bool {
        !text.isEmpty
            && text.utf8.allSatisfy {
                $0 > 0x20 && $0 < 0x7f && !#""(),/:;<=>?@[\]{}"#.utf8.contains($0)
            }
    }

    var http: HTTP1Request {
        var headers = headers
        if !headers.contains(name: "host") { headers.add(name: "host", value: url.authority) }
        headers.add(
            contentsOf: Self.defaultHeaders.filter { !self.headers.contains(name: $0.name) })
        var request = HTTP1Request(
            HTTPRequestHead(version: .http1_1, method: method, uri: url.target, headers: headers),
            body: Array(body.utf8), maxResponseBytes: Self.maxResponseBytes)
        request.bodyWait = Self.bodyWait
        return request
    }

    /// RFC 9110, section 15.4.
    mutating func follow(_ location: String, status: UInt) throws(CheckURL.Invalid) -> Bool {
        guard followsRedirects else { return false }
        let next = try url.resolving(location)
        if status == 303 ? method != .HEAD : status < 303 && method == .POST {
            method = .GET
            body = ""
            headers.remove(name: "content-type")
        }
        if !next.hasSameOrigin(as: url) {
            for name in Self.originHeaders { headers.remove(name: name) }
        }
        url = next
        return true
    }

    /// Removes the credentials from a string, such as an error page that echoes the request.
    func redact(_ text: String) -> String {
        secrets.redact(passwords.reduce(text) { $0.replacing($1, with: "<redacted>") })
    }
}
