import ArgumentParser
import MartletHTTP1Client
import MartletProbing
import MartletSettings
import NIOCore
import NIOHTTP1
import NIOPosix

/// The argument of `--ready` or `--live`. It gives the verdict of a kubelet's `tcpSocket` or
/// `httpGet` probe, except that a redirect which it does not follow fails.
enum ProbeURL: ExpressibleByArgument, Sendable {
    case tcp(host: String, port: Int)
    case http(CheckURL)

    struct Result {
        /// Why the check has failed.
        var problem: String?
        /// Whether the program has sent an HTTP response, with any status.
        var hasResponded: Bool = false
    }

    /// What the options add to an HTTP request.
    struct Headers: Sendable {
        var host: String?
        var others: [Header] = []
    }

    /// The argument of `--header`.
    struct Header: ExpressibleByArgument, Sendable {
        let name: String
        let value: String

        init?(argument: String) {
            guard let colon = argument.firstIndex(of: ":") else { return nil }
            name = String(argument[..<colon])
            value = String(argument[colon...].dropFirst().drop { $0 == " " })
            let isToken: Bool = name.allSatisfy {
                $0.isASCII && ($0.isLetter || $0.isNumber || "!#$%&'*+-.^_`|~".contains($0))
            }
            guard isToken, !name.isEmpty, value.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f }) else {
                return nil
            }
        }
    }

    static let timeout: Duration = .seconds(3)
    private static let eventLoops: MultiThreadedEventLoopGroup = .init(numberOfThreads: 1)

    init?(argument: String) {
        if argument.hasPrefix("tcp://") {
            let authority: Substring = argument.trimmingPrefix("tcp://").prefix { $0 != "/" }
            guard let address = try? ServerAddress(String(authority)), let port = address.port
            else { return nil }
            self = .tcp(host: address.host, port: port)
        } else {
            // An empty variable must not turn a check of the pod's address into one of loopback.
            let lacksHost: Bool = argument.drop { $0 != ":" }.hasPrefix("://:")
            guard !lacksHost, let url = try? CheckURL(argument) else { return nil }
            self = .http(url)
        }
    }

    var port: Int {
        switch self {
        case .tcp(_, let port): port
        case .http(let url): url.port
        }
    }

    var isHTTP: Bool { if case .http = self { true } else { false } }

    func check(_ headers: Headers) async -> Result {
        switch self {
        case .tcp(let host, let port): await Self.connect(host, port)
        case .http(let url): await Self.send(KubeletRequest(url: url, extra: headers))
        }
    }

    private static func connect(_ host: String, _ port: Int) async -> Result {
        do {
            try await ConnectionProbe.withConnection(host, port, nil, timeout, on: eventLoops) {
                _ in
            } use: { _ in
            }
            return Result()
        } catch {
            return Result(problem: "port \(port) of \(host): \(ProbeFailure.text(error, timeout))")
        }
    }

    private static func send(_ first: KubeletRequest) async -> Result {
        var request: KubeletRequest = first
        do {
            let response: HTTP1Response = try await request.send(
                .init(skipsVerification: true), timeout: timeout, on: eventLoops)
            return Result(problem: request.problem(with: response), hasResponded: true)
        } catch {
            let url: CheckURL = request.url
            let place: String =
                request.isRedirected
                ? "the redirect to \(url.location)" : url.authority + url.target
            return Result(
                problem: "\(place): \(ProbeFailure.text(error, timeout))",
                hasResponded: request.isRedirected)
        }
    }
}

private struct KubeletRequest: HTTPCheck {
    /// A kubelet reads this much of a body, and fails the probe if it breaks off sooner.
    private static let maxBodyBytes: Int = 10 << 10

    var url: CheckURL
    var extra: ProbeURL.Headers
    var isRedirected: Bool = false

    var http: HTTP1Request {
        // Servers recognize probes by this agent, to exempt them from logins, redirects or logs.
        var headers: HTTPHeaders = [
            "Host": extra.host ?? url.authority, "User-Agent": "kube-probe/1.0 (kvctl)",
            "Accept": "*/*",
        ]
        if let token = url.basicToken {
            headers.add(name: "Authorization", value: "Basic \(token)")
        }
        for header in extra.others { headers.remove(name: header.name) }
        for header in extra.others { headers.add(name: header.name, value: header.value) }
        return HTTP1Request(
            HTTPRequestHead(version: .http1_1, method: .GET, uri: url.target, headers: headers),
            maxResponseBytes: Self.maxBodyBytes)
    }

    /// Follows redirects on the same host, also to another port or scheme.
    mutating func follow(_ location: String, status: UInt) throws(CheckURL.Invalid) -> Bool {
        isRedirected = true
        let next: CheckURL = try url.resolving(location)
        guard next.host == url.host else { return false }
        if CheckURL.isAbsolute(location) { extra.host = nil }
        url = next
        return true
    }

    func problem(with response: HTTP1Response) -> String? {
        let code: UInt = response.head.status.code
        if 300..<400 ~= code, let location = response.head.headers.first(name: "location"),
            let next = try? url.resolving(location)
        {
            return "\(url.target) redirects to \(next.location), which the check does not follow; "
                + "name a path that responds itself, or add the --header that the server expects"
        }
        guard 200..<300 ~= code else { return "\(url.target) returns status \(code)" }
        let isRead: Bool = response.isComplete || response.body.count == Self.maxBodyBytes
        return isRead ? nil : "\(url.target) does not finish its response"
    }
}

extension CheckURL {
    /// A redirect's target for messages, without the query, which may hold a token.
    fileprivate var location: String {
        "\(isSecure ? "https" : "http")://\(authority)\(target.prefix { $0 != "?" })"
    }
}
