// What all of our HTTP/1 servers share, on top of SwiftNIO's parser and encoder:
//
// - A connection stays usable after an offer to upgrade that the server ignores (`RequestDecoder`).
// - A request with an absolute URL reaches the server with a path and a `Host` header.
// - A client that expects `100 Continue` gets it (`HTTPRequestHead.continueResponse`).
// - An HTTP/1.0 client learns that its connection stays open (`HTTPResponseHead(answering:)`).
//
// `Tests/SystemTests/Python/http1/contract.py` compares these rules with Consul's and etcd's.

import NIOCore
import NIOHTTP1

extension ChannelPipeline.SynchronousOperations {
    /// Adds the handlers that decode HTTP/1 requests and encode responses, followed by `handlers`.
    ///
    /// Those receive `HTTPServerRequestPart` and send `HTTPServerResponsePart`. They may receive
    /// pipelined requests before they have responded to earlier ones, and they receive parse errors
    /// through `errorCaught`.
    package func addHTTP1Server(_ handlers: any ChannelHandler...) throws {
        try addHandlers(
            HTTPResponseEncoder(), ByteToMessageHandler(RequestDecoder()), AbsoluteURLHandler(),
            NIOHTTPResponseHeadersValidator())
        try addHandlers(handlers)
    }

    /// Removes the handlers that `addHTTP1Server` has put before those of its caller.
    package func removeHTTP1Codec() -> EventLoopFuture<Void> {
        let removals: [EventLoopFuture<Void>] = [
            try? context(handlerType: ByteToMessageHandler<RequestDecoder>.self),
            try? context(handlerType: AbsoluteURLHandler.self),
            try? context(handlerType: HTTPResponseEncoder.self),
            try? context(handlerType: NIOHTTPResponseHeadersValidator.self),
        ].compactMap { $0.map { removeHandler(context: $0) } }
        return .andAllComplete(removals, on: eventLoop)
    }
}

extension HTTPRequestHead {
    /// The `100 Continue` that the client awaits before it sends its body, if any. Send it once the
    /// head has been accepted. HTTP/1.0 has no such response (RFC 9110 section 10.1.1).
    package var continueResponse: HTTPResponseHead? {
        guard headers.first(name: "expect")?.lowercased() == "100-continue", version != .http1_0
        else { return nil }
        return HTTPResponseHead(version: version, status: .continue)
    }
}

extension HTTPResponseHead {
    /// Creates the head of a response. Unless `headers` says that the connection closes, it
    /// confirms the keep-alive of an HTTP/1.0 client, which would otherwise wait for the close.
    package init(
        answering request: HTTPRequestHead, status: HTTPResponseStatus,
        headers: consuming HTTPHeaders
    ) {
        if request.version == .http1_0, request.isKeepAlive, !headers.contains(name: "connection") {
            headers.add(name: "connection", value: "keep-alive")
        }
        self.init(version: request.version, status: status, headers: headers)
    }
}
