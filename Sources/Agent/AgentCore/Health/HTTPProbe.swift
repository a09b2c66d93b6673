import KVDiscovery
import MartletHTTP1Client
import MartletProbing
import NIOCore

/// Sends an HTTP/1.1 request and maps the response to a check status.
enum HTTPProbe {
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
        do {
            let response: HTTP1Response = try await request.send(
                security, timeout: timeout, on: eventLoops)
            return result(of: response, to: request)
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
}
