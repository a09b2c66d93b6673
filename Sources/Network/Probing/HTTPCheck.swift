import MartletHTTP1Client
import NIOCore
import NIOSSL

/// The request of an HTTP check, which decides what a redirect does to it.
package protocol HTTPCheck {
    var url: CheckURL { get }
    var http: HTTP1Request { get }

    /// Changes the request to follow a redirect. If it returns false, the redirect is the result.
    mutating func follow(_ location: String, status: UInt) throws(CheckURL.Invalid) -> Bool
}

extension HTTPCheck {
    /// Sends the request, follows its redirects, and returns the last response.
    ///
    /// - Parameter timeout: applies to all requests together.
    /// - Throws: an error for `ProbeFailure.text`.
    package mutating func send(
        _ security: ConnectionProbe.TLSSettings, timeout: Duration,
        on eventLoops: any EventLoopGroup
    ) async throws -> HTTP1Response {
        let deadline = NIODeadline.now() + TimeAmount(timeout)
        for _ in 0..<TooManyRedirects.limit {
            let response: HTTP1Response = try await ConnectionProbe.withConnection(
                url.host, url.port, url.isSecure ? security : nil, Duration(deadline - .now()),
                on: eventLoops
            ) { [http] channel in
                try channel.pipeline.syncOperations.addHandler(AbruptCloseFilter())
                return try http.send(on: channel, deadline: deadline)
            } use: { (response: EventLoopFuture<HTTP1Response>) in
                try await response.get()
            }
            let status: UInt = response.head.status.code
            guard [301, 302, 303, 307, 308].contains(status),
                let location = response.head.headers.first(name: "location"),
                try follow(location, status: status)
            else { return response }
        }
        throw TooManyRedirects()
    }
}

/// Many servers close a TLS connection without an alert. As in Go's client, that ends a body which
/// has no length.
private final class AbruptCloseFilter: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if case NIOSSLError.uncleanShutdown = error { return }
        context.fireErrorCaught(error)
    }
}

private struct TooManyRedirects: Error, CustomStringConvertible {
    /// Consul and the kubelet both fail a check at this number.
    static let limit: Int = 10

    var description: String { "stopped after \(Self.limit) redirects" }
}
