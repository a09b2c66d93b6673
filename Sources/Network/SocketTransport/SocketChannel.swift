import CMartletEpoll
import Glibc
import NIOCore

/// A SwiftNIO channel for a connected TCP socket on a `SocketLoop`.
///
/// NIOPosix's channel also supports datagrams, files, staged socket setup and use from other
/// threads, which cost 6,000 instructions per small request and response. This channel reads while
/// data is available, writes flushed bytes immediately, and waits for the socket only when its
/// buffer is full. All members must be used on the loop, including `isActive` and `isWritable`.
///
/// `@unchecked Sendable`: other threads hold it only to hop back to the loop.
package final class SocketChannel: Channel, ChannelCore, EventSource, @unchecked Sendable {
    /// A queued write and its promise.
    private struct Unsent {
        var bytes: ByteBuffer
        var promise: EventLoopPromise<Void>?
    }

    /// The maximum reads per turn, so that other sockets are served too.
    private static let maxReadsPerTurn = 4
    private static let maxRetainedWrites: Int = 64

    private let loop: SocketLoop
    /// The socket's descriptor; -1 once it is closed.
    @exclusivity(unchecked) private var descriptor: Int32
    package let allocator = ByteBufferAllocator()
    package let localAddress: SocketAddress?
    package let remoteAddress: SocketAddress?
    @exclusivity(unchecked) package private(set) var isActive = false
    private let closePromise: EventLoopPromise<Void>
    @exclusivity(unchecked) private var ownPipeline: ChannelPipeline!
    @exclusivity(unchecked) private var directHandler: (any DirectHandler)?
    /// Whether a handler such as TLS transforms the bytes. Direct reads and writes then go through
    /// the pipeline instead.
    @exclusivity(unchecked) package private(set) var isSecured = false
    /// The common name of the peer's certificate, if the peer presented a valid one.
    package var certificateName: String?

    /// Whether the peer's kernel has all output. Until then, input after a close would reset the
    /// connection and discard the rest.
    package var hasDeliveredAll: Bool {
        var queuedBytes: Int32 = 0
        guard isActive, ioctl(descriptor, UInt(TIOCOUTQ), &queuedBytes) == 0 else { return true }
        return unsentBytes == 0 && queuedBytes == 0
    }

    @exclusivity(unchecked) private var isAutoRead = true
    /// Whether the handlers have requested more bytes.
    @exclusivity(unchecked) private var isReading = false
    /// The epoll events currently registered.
    @exclusivity(unchecked) private var interest: UInt32 = 0

    @exclusivity(unchecked) private var unsent = CircularBuffer<Unsent>()
    /// The number of entries at the front of `unsent` that are flushed.
    @exclusivity(unchecked) private var flushedCount = 0
    @exclusivity(unchecked) private var unsentBytes = 0
    /// The memory that the buffers in `unsent` occupy.
    package var unsentCapacity: Int { capacity }
    @exclusivity(unchecked) private var capacity: Int = 0
    /// Whether the socket's buffer was full at the last write.
    @exclusivity(unchecked) private var isBlocked = false
    @exclusivity(unchecked) private var isWriting = false
    @exclusivity(unchecked) package private(set) var isWritable = true
    @exclusivity(unchecked) private var waterMark = ChannelOptions.Types.WriteBufferWaterMark(
        low: 32 << 10, high: 64 << 10)
    /// Set when the output is to be closed after the unsent bytes.
    @exclusivity(unchecked) private var closesOutput = false
    private var isOutputClosed = false
    private var outputPromise: EventLoopPromise<Void>?

    /// Takes ownership of a connected, non-blocking descriptor. Call `start` next.
    init(descriptor: Int32, loop: SocketLoop) {
        self.descriptor = descriptor
        self.loop = loop
        localAddress = SocketAddress(nameOf: descriptor, getsockname)
        remoteAddress = SocketAddress(nameOf: descriptor, getpeername)
        closePromise = loop.makePromise()
        ownPipeline = ChannelPipeline(channel: self)
        setSocketOption(descriptor, level: Int32(IPPROTO_TCP), TCP_NODELAY, to: 1)
    }

    /// Adds the handlers and starts reading.
    ///
    /// - Throws: The error from `addHandlers`, or `IOError`. The channel is then closed without
    ///   firing any events.
    func start(_ addHandlers: (SocketChannel) throws -> Void) throws {
        do {
            try addHandlers(self)
            guard isOpen else { throw ChannelError.ioOnClosedChannel }
            try loop.add(self, descriptor, 0)
        } catch {
            close0(error: error, mode: .all, promise: nil)
            throw error
        }
        isActive = true
        pipeline.syncOperations.fireChannelRegistered()
        guard isOpen else { return }
        pipeline.syncOperations.fireChannelActive()
        requestRead()
        updateInterest()
    }

    private var isOpen: Bool { descriptor >= 0 }

    // MARK: Descriptor events

    func ready(_ events: UInt32) {
        if events & EPOLLOUT.rawValue != 0 {
            isBlocked = false
            writeFlushed()
        }
        if isReading {
            if events & ~EPOLLOUT.rawValue != 0 { readSome() }
        } else if events & (EPOLLHUP.rawValue | EPOLLERR.rawValue) != 0, isOpen {
            // No read is pending, so close now. Otherwise epoll would report the condition forever.
            let error = takeError(of: descriptor, reason: "connection lost")
            close0(error: error ?? ChannelError.eof, mode: .all, promise: nil)
        }
        updateInterest()
    }

    func loopEnds() { close0(error: ChannelError.ioOnClosedChannel, mode: .all, promise: nil) }

    private func updateInterest() {
        guard isOpen, isActive else { return }
        var wanted: UInt32 = 0
        if isReading { wanted |= EPOLLIN.rawValue }
        if isBlocked { wanted |= EPOLLOUT.rawValue }
        guard wanted != interest else { return }
        interest = wanted
        loop.change(descriptor, wanted)
    }

    // MARK: Reading

    /// Reads from the socket, and repeats while each read fills the buffer, as for a large peer
    /// message.
    private func readSome() {
        for _ in 0..<Self.maxReadsPerTurn where isReading {
            guard readOnce() == SocketLoop.readBytes else { return }
        }
    }

    /// Reads once and passes the bytes to the handlers. Returns their count, or 0 if no data is
    /// available or the connection has closed.
    private func readOnce() -> Int {
        var bytes = ByteBuffer()
        swap(&bytes, &loop.readBuffer)
        // Clear the shared buffer for the next read. If a handler retained it, this allocates a new
        // one.
        defer {
            bytes.clear()
            swap(&bytes, &loop.readBuffer)
        }
        let descriptor = descriptor
        var code: Int32 = 0
        let count = bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: SocketLoop.readBytes) {
            let count = Glibc.read(descriptor, $0.baseAddress, $0.count)
            if count < 0 { code = errno }
            return max(0, count)
        }
        guard count > 0 else {
            if code == EAGAIN || code == EINTR { return 0 }
            let error: any Error =
                code == 0 ? ChannelError.eof : IOError(errnoCode: code, reason: "read")
            if code != 0 { pipeline.syncOperations.fireErrorCaught(error) }
            close0(error: error, mode: .all, promise: nil)
            return 0
        }
        loop.readInTurn += count
        isReading = false
        if let directHandler {
            directHandler.received(bytes)
            guard isOpen else { return 0 }
            directHandler.readEnded()
            if isOpen, isAutoRead { isReading = directHandler.shouldRead() }
        } else {
            pipeline.syncOperations.fireChannelRead(NIOAny(bytes))
            guard isOpen else { return 0 }
            pipeline.syncOperations.fireChannelReadComplete()
            requestRead()
        }
        return count
    }

    /// Passes all further reads directly to `handler`, which must be alone in the pipeline. Call it
    /// on the loop. It has no effect on a secured channel, or on a closed one, which would never
    /// release the handler.
    package func read(by handler: any DirectHandler) {
        loop.assertInEventLoop()
        if !isSecured, isOpen { directHandler = handler }
    }

    /// Marks the channel as secured. Call it before adding a TLS handler.
    package func secure() {
        loop.assertInEventLoop()
        precondition(directHandler == nil, "a direct handler would bypass TLS")
        isSecured = true
    }

    /// Requests a read through the pipeline, where a handler may defer it.
    private func requestRead() {
        if isOpen, isAutoRead { pipeline.syncOperations.read() }
    }

    package func read0() {
        isReading = true
        updateInterest()
    }

    // MARK: Writing

    package func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard isOpen else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        guard !closesOutput else {
            promise?.fail(ChannelError.outputClosed)
            return
        }
        guard case .byteBuffer(let bytes) = unwrapData(data, as: IOData.self) else {
            preconditionFailure("file regions are not supported")
        }
        queue(bytes, promise)
    }

    private func queue(_ bytes: ByteBuffer, _ promise: EventLoopPromise<Void>?) {
        // A few bytes that must wait should not hold their sender's large buffer.
        let isSparse: Bool = isBlocked && bytes.storageCapacity > 2 * bytes.readableBytes
        let bytes: ByteBuffer = isSparse ? ByteBuffer(bytes: bytes.readableBytesView) : bytes
        capacity += bytes.storageCapacity
        unsentBytes += bytes.readableBytes
        unsent.append(Unsent(bytes: bytes, promise: promise))
    }

    package func flush0() {
        flushedCount = unsent.count
        writeFlushed()
        updateInterest()
    }

    /// Writes and flushes, bypassing the pipeline unless the channel is secured, which saves 1,000
    /// instructions. Use it only if no handler transforms the output, and only on the loop. It has
    /// no effect once the channel or its output is closed.
    package func writeDirectly(_ bytes: ByteBuffer) {
        loop.assertInEventLoop()
        guard !isSecured else {
            return pipeline.syncOperations.writeAndFlush(NIOAny(bytes), promise: nil)
        }
        guard isOpen, !closesOutput else { return }
        queue(bytes, nil)
        flush0()
    }

    /// Writes flushed bytes until none remain or the socket's buffer is full.
    private func writeFlushed() {
        // A promise or handler may reenter this method. The running loop then writes its bytes.
        guard !isWriting else { return }
        isWriting = true
        while flushedCount > 0, !isBlocked, isOpen { writeFirst() }
        isWriting = false
        guard isOpen else { return }
        updateWritability()
        if isOpen, closesOutput, unsent.isEmpty { finishOutput() }
    }

    private func writeFirst() {
        let wanted = unsent.first!.bytes.readableBytes
        let count = unsent.first!.bytes.withUnsafeReadableBytes {
            // Use `write` rather than `send`, whose callers profilers cannot see.
            Glibc.write(descriptor, $0.baseAddress, $0.count)
        }
        guard count >= 0 else {
            let code = errno
            if code == EAGAIN { isBlocked = true }
            if code != EAGAIN, code != EINTR {
                writeFailed(IOError(errnoCode: code, reason: "write"))
            }
            return
        }
        unsentBytes -= count
        guard count == wanted else {
            unsent[unsent.startIndex].bytes.moveReaderIndex(forwardBy: count)
            isBlocked = true
            return
        }
        flushedCount -= 1
        let sent: Unsent = unsent.removeFirst()
        capacity -= sent.bytes.storageCapacity
        if unsent.isEmpty, unsent.capacity > Self.maxRetainedWrites { unsent = CircularBuffer() }
        sent.promise?.succeed(())
    }

    /// Closes the channel after reading the remaining input, in which the peer may explain the
    /// failure.
    private func writeFailed(_ error: IOError) {
        while isReading, readOnce() > 0 {}
        if isOpen { close0(error: error, mode: .all, promise: nil) }
    }

    private func updateWritability() {
        if isWritable ? unsentBytes > waterMark.high : unsentBytes < waterMark.low {
            isWritable.toggle()
            pipeline.syncOperations.fireChannelWritabilityChanged()
        }
    }

    // MARK: Closing

    package func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard isOpen else {
            promise?.fail(ChannelError.alreadyClosed)
            return
        }
        switch mode {
        case .all: closeAll(error: error, promise: promise)
        case .output:
            guard !closesOutput else {
                promise?.fail(ChannelError.outputClosed)
                return
            }
            closesOutput = true
            outputPromise = promise
            if unsent.isEmpty { finishOutput() }
        case .input: promise?.fail(ChannelError.operationUnsupported)
        }
    }

    /// Closes the socket immediately, bypassing the handlers. TLS would wait for a close_notify
    /// that a stalled peer never sends. Call it on the loop.
    package func abort() {
        loop.assertInEventLoop()
        close0(error: ChannelError.ioOnClosedChannel, mode: .all, promise: nil)
    }

    private func closeAll(error: any Error, promise: EventLoopPromise<Void>?) {
        if isActive { loop.remove(descriptor) }
        Glibc.close(descriptor)
        descriptor = -1
        let wasActive = isActive
        isActive = false
        isReading = false
        isWritable = false
        directHandler = nil
        let lost = unsent
        unsent.removeAll()
        flushedCount = 0
        unsentBytes = 0
        capacity = 0
        for piece in lost { piece.promise?.fail(error) }
        outputPromise?.fail(error)
        outputPromise = nil
        promise?.succeed(())
        if wasActive {
            pipeline.syncOperations.fireChannelInactive()
            pipeline.syncOperations.fireChannelUnregistered()
        }
        // Defer the teardown, because a handler may be about to use the pipeline.
        loop.execute { [self] in
            removeHandlers(pipeline: pipeline)
            closePromise.succeed(())
        }
    }

    /// Shuts down the output, once, after all queued bytes have been written.
    private func finishOutput() {
        guard !isOutputClosed else { return }
        isOutputClosed = true
        shutdown(descriptor, Int32(SHUT_WR))
        outputPromise?.succeed(())
        outputPromise = nil
        pipeline.syncOperations.fireUserInboundEventTriggered(ChannelEvent.outputClosed)
    }

    // MARK: Channel

    package var eventLoop: any EventLoop { loop }
    package var closeFuture: EventLoopFuture<Void> { closePromise.futureResult }
    package var pipeline: ChannelPipeline { ownPipeline }
    package var parent: (any Channel)? { nil }
    package var _channelCore: any ChannelCore { self }
    package var syncOptions: (any NIOSynchronousChannelOptions)? { SyncOptions(channel: self) }

    package func setOption<Option: ChannelOption>(
        _ option: Option, value: Option.Value
    ) -> EventLoopFuture<Void> {
        loop.preconditionInEventLoop()
        return loop.makeCompletedFuture { set(option, value) }
    }

    package func getOption<Option: ChannelOption>(
        _ option: Option
    ) -> EventLoopFuture<Option.Value> {
        loop.preconditionInEventLoop()
        return loop.makeSucceededFuture(get(option))
    }

    private func set<Option: ChannelOption>(_ option: Option, _ value: Option.Value) {
        switch (option, value) {
        case (is ChannelOptions.Types.AutoReadOption, let value as Bool):
            let isNew = value && !isAutoRead
            isAutoRead = value
            if isNew { requestRead() }
            if !value { isReading = false }
            updateInterest()
        case (
            is ChannelOptions.Types.WriteBufferWaterMarkOption,
            let value as ChannelOptions.Types.WriteBufferWaterMark
        ):
            waterMark = value
        default: preconditionFailure("a socket channel has no option \(option)")
        }
    }

    private func get<Option: ChannelOption>(_ option: Option) -> Option.Value {
        switch option {
        case is ChannelOptions.Types.AutoReadOption: isAutoRead as! Option.Value
        case is ChannelOptions.Types.BufferedWritableBytesOption: unsentBytes as! Option.Value
        // End of input always closes the channel.
        case is ChannelOptions.Types.AllowRemoteHalfClosureOption: false as! Option.Value
        default: preconditionFailure("a socket channel has no option \(option)")
        }
    }

    private struct SyncOptions: NIOSynchronousChannelOptions {
        let channel: SocketChannel

        func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) {
            channel.set(option, value)
        }

        func getOption<Option: ChannelOption>(_ option: Option) -> Option.Value {
            channel.get(option)
        }
    }

    // MARK: ChannelCore

    package func localAddress0() throws -> SocketAddress {
        guard let localAddress else { throw ChannelError.unknownLocalAddress }
        return localAddress
    }

    package func remoteAddress0() throws -> SocketAddress {
        guard let remoteAddress else { throw ChannelError.operationUnsupported }
        return remoteAddress
    }

    package func channelRead0(_ data: NIOAny) {}

    package func errorCaught0(error: any Error) {}

    package func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.operationUnsupported)
    }

    // The channel is created connected, so it cannot be registered, bound or connected.

    package func register0(promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.inappropriateOperationForState)
    }

    package func registerAlreadyConfigured0(promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.inappropriateOperationForState)
    }

    package func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.inappropriateOperationForState)
    }

    package func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.inappropriateOperationForState)
    }
}
