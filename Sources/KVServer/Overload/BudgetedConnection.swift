import MartletHTTP2
import NIOCore

/// A client's socket as the memory budget sees it, whichever protocol it carries.
protocol BudgetedConnection: AnyObject {
    var remoteAddress: SocketAddress? { get }
    /// The sizes of the unsent output and of the partly received gRPC messages.
    var bufferedBytes: (unsent: Int, partial: Int) { get }
    /// The memory that those occupy, apart from the socket's queue.
    var bufferCapacity: (unsent: Int, partial: Int) { get }
    var channel: (any Channel)? { get }
    /// Whether a pause would also hold up window updates and other streams.
    var isMultiplexed: Bool { get }
    var isReadingPaused: Bool { get set }
    /// Starts or stops failing large gRPC messages before all of their bytes have arrived.
    func rejectLargeRequests(_ rejects: Bool)
    func close()
}

extension GRPCServerConnection: BudgetedConnection {
    var bufferedBytes: (unsent: Int, partial: Int) { (outputBytes, partialMessageBytes) }
    var isMultiplexed: Bool { true }
}

/// Puts an HTTP/1.1 or WebSocket connection under the budget. It goes before the HTTP handlers.
final class BudgetedSocket: ChannelDuplexHandler, BudgetedConnection {
    typealias InboundIn = NIOAny
    typealias OutboundIn = NIOAny

    private var context: ChannelHandlerContext?
    private var account: ClientAccount?
    private var isReadDeferred: Bool = false
    private var awaitsTurn: Bool = false
    private let turns: UploadTurns

    private init(turns: UploadTurns) { self.turns = turns }

    /// Adds the handler to a channel. The account closes with the channel.
    static func account(for channel: any Channel, in budget: MemoryBudget) throws -> ClientAccount {
        let socket = BudgetedSocket(turns: budget.uploadTurns)
        try channel.pipeline.syncOperations.addHandler(socket)
        let account: ClientAccount = budget.openAccount(for: socket)
        socket.account = account
        return account
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        account?.close()
    }

    func read(context: ChannelHandlerContext) {
        isReadDeferred = isReadingPaused
        guard !isReadDeferred, !awaitsTurn else { return }
        guard let account, account.partialBodyBytes > MemoryBudget.lightBytes else {
            return context.read()
        }
        awaitsTurn = true
        turns.join(as: account.id, on: context.eventLoop) { [self] in
            awaitsTurn = false
            isReadDeferred = isReadingPaused
            if !isReadDeferred { self.context?.read() }
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        account?.measure()
        context.fireChannelWritabilityChanged()
    }

    var remoteAddress: SocketAddress? { context?.remoteAddress }

    var bufferedBytes: (unsent: Int, partial: Int) {
        guard let channel = context?.channel, !channel.isWritable else { return (0, 0) }
        return (channel.unsentBytes, 0)
    }

    let bufferCapacity: (unsent: Int, partial: Int) = (0, 0)
    var channel: (any Channel)? { context?.channel }
    let isMultiplexed: Bool = false

    var isReadingPaused: Bool = false {
        didSet { if isReadDeferred, let context { read(context: context) } }
    }

    func rejectLargeRequests(_ rejects: Bool) {}

    func close() { context?.close(promise: nil) }
}
