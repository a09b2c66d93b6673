import Glibc
import MartletHTTP1Client
import MartletSettings
import NIOCore
import NIOPosix

/// Describes why a probe got no response.
package enum ProbeFailure {
    package static func noResponse(_ timeout: Duration) -> String {
        "no response within \(GoDuration.text(rounding: timeout))"
    }

    package static func text(_ error: any Error, _ timeout: Duration) -> String {
        switch error {
        case let failure as NIOConnectionError:
            failure.connectionErrors.first.map { text($0.error, timeout) }
                ?? "cannot resolve the host name \"\(failure.host)\""
        case let error as IOError: String(cString: strerror(error.errnoCode))
        case HTTP1Failure.noConnection(let cause): text(cause, timeout)
        case ChannelError.connectTimeout, HTTP1Failure.timedOut: noResponse(timeout)
        case let error as CheckURL.Invalid: "a redirect has an invalid Location: \(error)"
        default: "\(error)"
        }
    }
}
