import KVDiscovery
import MartletHTTP1Client
import NIOCore

/// Sends an HTTP/1.1 request and maps the response to a check status.
///
/// It connects like the other probes, and so verifies certificates in the same way. It follows
/// redirects itself, because their targets need the same validation as the check's own URL.
enum HTTPProbe {
    /// Consul's limit, at which it fails the check.
    private static let maxRedirects = 10

    static func run(
        _ check: CheckDefinition.Request, _ security: CheckDefinition.TLSSettings,
        timeout: Duration,
        on eventLoops: any EventLoopGroup
    ) async -> CheckResult {
        var request: ProbeRequest
        do {
            request = try ProbeRequest(check)
        } catch {
            return CheckResult(.critical, "\(error)")
        }
        let deadline = NIODeadline.now() + TimeAmount(timeout)
        do {
            for _ in 0..<maxRedirects {
                let response = try await send(request, security, until: deadline, on: eventLoops)
                let status = response.head.status
                guard check.followsRedirects, [301, 302, 303, 307, 308].contains(status.code),
                    let location = response.head.headers.first(name: "location")
                else { return result(of: response, to: request) }
                try request.redirect(to: location, status: status.code)
            }
            return CheckResult(.critical, "stopped after \(maxRedirects) redirects")
        } catch let error as CheckURL.Invalid {
            return CheckResult(.critical, "a redirect has an invalid Location: \(error)")
        } catch {
            return CheckResult(.critical, request.redact(ProbeFailure.text(error, timeout)))
        }
    }

    private static func result(of response: HTTP1Response, to request: ProbeRequest) -> CheckResult
    {
        let status = response.head.status
        let title = "\(status.code) \(request.redact(status.reasonPhrase))"
        guard !(200..<300).contains(status.code) else { return CheckResult(.passing, title) }
        // Drop the last word of a truncated body: half a secret would not be redacted.
        let end: Int? =
            response.isComplete
            ? response.body.count : response.body.lastIndex { " \t\r\n\"',;<>".utf8.contains($0) }
        let text = request.redact(String(decoding: response.body.prefix(end ?? 0), as: UTF8.self))
        let output: String = text.isEmpty ? title : "\(title): \(text)"
        return CheckResult(status.code == 429 ? .warning : .critical, output)
    }

    private static func send(
        _ request: ProbeRequest, _ security: CheckDefinition.TLSSettings,
        until deadline: NIODeadline,
        on eventLoops: any EventLoopGroup
    ) async throws -> HTTP1Response {
        let url = request.url
        let http = request.http
        return try await ConnectionProbe.withConnection(
            url.host, url.port, url.isSecure ? security : nil, Duration(deadline - .now()),
            on: eventLoops
        ) { channel in
            try http.send(on: channel, deadline: deadline)
        } use: { (response: EventLoopFuture<HTTP1Response>) in
            try await response.get()
        }
    }
}
