import NIOCore

/// Closes a connection that is idle, or late with its first request, unless its client is waiting
/// for a response.
///
/// It belongs after the decoder and an `IdleStateHandler`, in that order, so that only complete
/// requests count as activity.
final class IdleTimeoutHandler: ChannelDuplexHandler {
    typealias InboundIn = NIOAny
    typealias OutboundIn = NIOAny

    /// The time allowed from accepting a connection to the end of its first request.
    private static let defaultFirstRequestLimit: TimeAmount = .seconds(20)

    private let firstRequestLimit: TimeAmount
    private var isResponseDue: Bool = false
    private var firstRequestTimer: Scheduled<Void>?

    /// - Parameter isAdmitted: false for a connection beyond the ceiling of `ClientBudget`.
    init(isAdmitted: Bool) {
        firstRequestLimit =
            isAdmitted ? Self.defaultFirstRequestLimit : AcceptGate.overflowRequestLimit
    }

    func handlerAdded(context: ChannelHandlerContext) {
        firstRequestTimer = context.eventLoop.scheduleTask(in: firstRequestLimit) {
            [channel = context.channel] in channel.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { firstRequestTimer.take()?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        firstRequestTimer.take()?.cancel()
        isResponseDue = true
        context.fireChannelRead(data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        isResponseDue = false
        context.write(data, promise: promise)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event is IdleStateHandler.IdleStateEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        if !isResponseDue { context.close(promise: nil) }
    }
}
