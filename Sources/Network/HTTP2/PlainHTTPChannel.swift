import NIOCore
import NIOHTTP1

/// One HTTP/2 stream as a channel that carries a single request and its response.
///
/// `@unchecked Sendable`: used on its event loop only.
final class PlainHTTPChannel: Channel, ChannelCore, @unchecked Sendable {
    let parent: (any Channel)?
    let eventLoop: any EventLoop
    let allocator: ByteBufferAllocator
    private(set) var isActive = true
    private(set) lazy var pipeline = ChannelPipeline(channel: self)
    private let id: StreamID
    fileprivate let streams: PlainHTTPStreams
    private let closed: EventLoopPromise<Void>

    init(_ id: StreamID, of streams: PlainHTTPStreams, parent: any Channel) {
        self.id = id
        self.streams = streams
        self.parent = parent
        eventLoop = parent.eventLoop
        allocator = parent.allocator
        closed = parent.eventLoop.makePromise()
    }

    func receive(_ part: HTTPServerRequestPart) {
        if isActive { pipeline.syncOperations.fireChannelRead(NIOAny(part)) }
    }

    /// Closes the channel. The handlers are notified later, because one of them may be writing now.
    func deactivate() {
        isActive = false
        eventLoop.execute { [self] in
            pipeline.fireChannelInactive()
            removeHandlers(pipeline: pipeline)
            closed.succeed()
        }
    }

    // MARK: Channel

    var closeFuture: EventLoopFuture<Void> { closed.futureResult }
    var localAddress: SocketAddress? { parent?.localAddress }
    var remoteAddress: SocketAddress? { parent?.remoteAddress }
    var isWritable: Bool {
        options.unsentBytes <= streams.connection.core.engine.limits.drainedBytes
    }
    var syncOptions: (any NIOSynchronousChannelOptions)? { options }
    // swift-format-ignore: NoLeadingUnderscores
    var _channelCore: any ChannelCore { self }

    private var options: Options { Options(unsentBytes: streams.connection.unsentBytes(id)) }

    private struct Options: NIOSynchronousChannelOptions {
        let unsentBytes: Int

        func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) throws {
            throw ChannelError.operationUnsupported
        }

        func getOption<Option: ChannelOption>(_ option: Option) throws -> Option.Value {
            guard option is ChannelOptions.Types.BufferedWritableBytesOption,
                let value = unsentBytes as? Option.Value
            else { throw ChannelError.operationUnsupported }
            return value
        }
    }

    func setOption<Option: ChannelOption>(
        _ option: Option, value: Option.Value
    ) -> EventLoopFuture<Void> {
        eventLoop.makeFailedFuture(ChannelError.operationUnsupported)
    }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        eventLoop.submit { try self.options.getOption(option) }
    }

    // MARK: ChannelCore

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard isActive else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        streams.send(unwrapData(data, as: HTTPServerResponsePart.self), on: id)
        promise?.succeed()
    }

    func flush0() { streams.flush() }

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        // The end of the response has closed the output already.
        if mode == .all, isActive {
            streams.close(id)
            streams.flush()
        }
        promise?.succeed()
    }

    func localAddress0() throws -> SocketAddress {
        guard let localAddress else { throw ChannelError.ioOnClosedChannel }
        return localAddress
    }

    func remoteAddress0() throws -> SocketAddress {
        guard let remoteAddress else { throw ChannelError.ioOnClosedChannel }
        return remoteAddress
    }

    func register0(promise: EventLoopPromise<Void>?) { promise?.succeed() }

    func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.operationUnsupported)
    }

    func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.operationUnsupported)
    }

    func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.operationUnsupported)
    }

    // The request is delivered as it arrives; its handler bounds the body.
    func read0() {}
    func channelRead0(_ data: NIOAny) {}
    func errorCaught0(error: any Error) {}
}

extension Channel {
    /// The HTTP/2 connection of which this channel is a stream, if it is one.
    package var http2Connection: GRPCServerConnection? {
        (self as? PlainHTTPChannel)?.streams.connection
    }
}
