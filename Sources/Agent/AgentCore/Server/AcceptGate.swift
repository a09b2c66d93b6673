import NIOCore

/// Checks each connection that a listener accepts against the `ClientBudget`.
///
/// A connection beyond the ceiling still needs a descriptor until it has its response. The gate
/// bounds those in number and in time; further ones wait in the kernel's backlog, where they cost
/// none.
final class AcceptGate: ChannelDuplexHandler {
    typealias InboundIn = any Channel
    typealias OutboundIn = NIOAny

    /// How long a connection beyond the ceiling may take for its only request. It is short, because
    /// silent connections hold up those behind them in the backlog.
    static let overflowRequestLimit: TimeAmount = .milliseconds(250)
    private static let overflowLifetime: TimeAmount = .seconds(5)

    private let budget: ClientBudget
    private let descriptorsEach: Int
    private let overflowSlots: Int
    private var overflowCount: Int = 0
    private var isReadPending: Bool = false

    init(_ budget: ClientBudget, descriptorsEach: Int, overflowSlots: Int) {
        self.budget = budget
        self.descriptorsEach = descriptorsEach
        self.overflowSlots = overflowSlots
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let channel: any Channel = unwrapInboundIn(data)
        if !budget.admit(channel, descriptors: descriptorsEach) {
            overflowCount += 1
            let deadline: Scheduled<Void> = context.eventLoop.scheduleTask(
                in: Self.overflowLifetime
            ) {
                channel.close(promise: nil)
            }
            channel.closeFuture.hop(to: context.eventLoop).assumeIsolated().whenComplete { _ in
                deadline.cancel()
                self.overflowCount -= 1
                if self.isReadPending { self.read(context: context) }
            }
        }
        context.fireChannelRead(data)
    }

    func read(context: ChannelHandlerContext) {
        isReadPending = overflowCount >= overflowSlots
        if !isReadPending { context.read() }
    }

    func handlerRemoved(context: ChannelHandlerContext) { isReadPending = false }
}
