import NIOCore
import Synchronization

/// A gRPC connection to one server. Any task may make calls, which share the connection.
public final class GRPCClientConnection: Sendable {
    /// The underlying NIO channel.
    public let channel: any Channel
    /// Completes when the server's first SETTINGS frame arrives, or fails if the connection ends
    /// first. The kernel accepts connections even for a frozen process, so only this shows that the
    /// server is alive.
    public let answered: EventLoopFuture<Void>
    private let handler: NIOLoopBound<GRPCClientHandler>
    private let nextID = Atomic<UInt64>(1)
    private let limits: HTTP2Limits

    /// Adds the client to the end of a channel's pipeline. Call it on the channel's event loop, in
    /// the bootstrap's channel initializer. Calls made before the channel connects are queued.
    public static func add(
        to channel: any Channel, configuration: GRPCClientConfiguration
    ) throws -> GRPCClientConnection {
        channel.eventLoop.preconditionInEventLoop()
        let answered = channel.eventLoop.makePromise(of: Void.self)
        let handler = GRPCClientHandler(configuration: configuration, ready: answered)
        try channel.pipeline.syncOperations.addHandler(handler)
        return GRPCClientConnection(
            channel: channel, handler: handler, limits: configuration.limits,
            answered: answered.futureResult)
    }

    private init(
        channel: any Channel, handler: GRPCClientHandler, limits: HTTP2Limits,
        answered: EventLoopFuture<Void>
    ) {
        self.channel = channel
        self.answered = answered
        self.handler = NIOLoopBound(handler, eventLoop: channel.eventLoop)
        self.limits = limits
    }

    /// Completes when the connection is closed.
    public var closeFuture: EventLoopFuture<Void> { channel.closeFuture }

    /// Makes a unary call and returns the response message. Cancelling the task cancels the call.
    public func unary(
        _ request: GRPCRequest, _ message: [UInt8]
    ) async throws(GRPCCallError) -> [UInt8] {
        let id = takeID()
        let flag = CancellationFlag()
        let response = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                channel.eventLoop.execute { [handler] in
                    let receiver = UnaryReceiver(continuation)
                    guard !flag.isSet else {
                        return receiver.finish(.failed(Self.cancelledUnsent))
                    }
                    let call = ClientCall(request, .unary(receiver), message: message)
                    handler.value.start(id, call)
                }
            }
        } onCancel: {
            flag.set()
            channel.eventLoop.execute { [handler] in
                handler.value.abandon(id, GRPCStatus(.canceled, "the call was cancelled"))
            }
        }
        return try response.get()
    }

    /// Opens a streaming call. Its headers are sent immediately, without waiting for a message.
    public func openStream(_ request: GRPCRequest) -> GRPCClientStream {
        let id = takeID()
        let mailbox = GRPCClientStream.Mailbox(limits: limits)
        channel.eventLoop.execute { [handler] in
            handler.value.start(id, ClientCall(request, .stream(mailbox)))
        }
        return GRPCClientStream(
            id: id, mailbox: mailbox, handler: handler, eventLoop: channel.eventLoop)
    }

    /// Rejects new calls, and closes the connection once the open ones have ended.
    public func drain() {
        channel.eventLoop.execute { [handler] in handler.value.drain() }
    }

    /// Closes the connection immediately, which fails all open calls.
    public func close() async {
        channel.close(promise: nil)
        try? await channel.closeFuture.get()
    }

    private func takeID() -> UInt64 {
        nextID.wrappingAdd(1, ordering: .relaxed).oldValue
    }

    private static let cancelledUnsent = GRPCCallError(
        reach: .neverSent, status: GRPCStatus(.canceled, "the call was cancelled"))
}
