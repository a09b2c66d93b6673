import NIOCore
import NIOSSL
import NIOTLS

/// Adds a TLS handler between two others, which pass it one record's worth of bytes at a time.
///
/// NIOSSL's buffers for ciphertext and plaintext grow to the largest flush and the largest read, and
/// never shrink; version 2.37 ignores `maximumPreservedOutboundBufferCapacity`. This way they keep
/// their initial sizes, and all unsent output is in the socket's queue, where it can be measured.
func addWithFixedBuffers(
    _ tls: NIOSSLHandler, followedBy next: any ChannelHandler,
    to pipeline: ChannelPipeline.SynchronousOperations,
    at position: ChannelPipeline.SynchronousOperations.Position
) throws {
    let ciphertext = CiphertextSide()
    let plaintext = PlaintextSide(ciphertext)
    try pipeline.addHandler(ciphertext, position: position)
    try pipeline.addHandler(tls, position: .after(ciphertext))
    try pipeline.addHandler(plaintext, position: .after(tls))
    try pipeline.addHandler(next, position: .after(plaintext))
}

/// The most plaintext in a record (RFC 8446 section 5.1), and the size of NIOSSL's output buffer.
private let recordBytes: Int = 16 << 10
/// More than any cipher suite adds to a record.
private let overheadBytes: Int = 128

/// Encrypts each write at once, in pieces whose ciphertext fits into NIOSSL's buffer.
private final class PlaintextSide: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let ciphertext: CiphertextSide

    init(_ ciphertext: CiphertextSide) { self.ciphertext = ciphertext }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        var bytes: ByteBuffer = unwrapOutboundIn(data)
        let pieceBytes: Int = recordBytes - overheadBytes
        while bytes.readableBytes > pieceBytes, let piece = bytes.readSlice(length: pieceBytes) {
            ciphertext.followingBytes = bytes.readableBytes
            context.writeAndFlush(wrapOutboundOut(piece), promise: nil)
        }
        ciphertext.followingBytes = 0
        context.writeAndFlush(wrapOutboundOut(bytes), promise: promise)
        ciphertext.followingBytes = nil
    }

    func flush(context: ChannelHandlerContext) { ciphertext.send() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case TLSUserEvent.handshakeCompleted = event { ciphertext.isEstablished = true }
        context.fireUserInboundEventTriggered(event)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        ciphertext.incompleteRead = ciphertext.isSplittingRead ? context : nil
        if !ciphertext.isSplittingRead { context.fireChannelReadComplete() }
    }
}

/// Gathers the encrypted pieces into large writes, and splits reads between records.
private final class CiphertextSide: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let maxGatheredBytes: Int = 128 << 10

    /// While `PlaintextSide` encrypts a piece, the size of the rest of that write.
    @exclusivity(unchecked) var followingBytes: Int?
    /// Set while NIOSSL is made to deliver its plaintext, although the read goes on.
    @exclusivity(unchecked) private(set) var isSplittingRead: Bool = false
    /// The context of `PlaintextSide`, if its successors have yet to learn the end of the read.
    @exclusivity(unchecked) var incompleteRead: ChannelHandlerContext?
    var isEstablished: Bool = false
    /// The input that `postpone` holds back.
    @exclusivity(unchecked) private var postponed: ByteBuffer?
    @exclusivity(unchecked) private var context: ChannelHandlerContext?
    @exclusivity(unchecked) private var gathered: ByteBuffer?
    @exclusivity(unchecked) private var records = RecordCounter()

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        incompleteRead = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes: ByteBuffer = unwrapInboundIn(data)
        guard postponed == nil else { return _ = postponed?.writeBuffer(&bytes) }
        while let count = bytes.withUnsafeReadableBytes({ records.endOfBatch(in: $0) }),
            let batch = bytes.readSlice(length: count)
        {
            context.fireChannelRead(wrapInboundOut(batch))
            isSplittingRead = true
            context.fireChannelReadComplete()
            isSplittingRead = false
            guard context.channel.isActive, bytes.readableBytes > 0 else { return }
            guard isEstablished else { return postpone(bytes, context) }
        }
        context.fireChannelRead(wrapInboundOut(bytes))
    }

    /// NIOSSL continues a handshake in a later task after it has verified a certificate, and would
    /// then decrypt all that has arrived meanwhile into one buffer.
    private func postpone(_ bytes: ByteBuffer, _ context: ChannelHandlerContext) {
        postponed = bytes
        context.eventLoop.assumeIsolated().execute { [self] in
            guard let bytes = postponed.take(), context.channel.isActive else { return }
            channelRead(context: context, data: NIOAny(bytes))
            channelReadComplete(context: context)
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        records.endBatch()
        context.fireChannelReadComplete()
        let successors: ChannelHandlerContext? = incompleteRead.take()
        successors?.fireChannelReadComplete()
    }

    /// Copies the bytes, so that NIOSSL can reuse its buffer even if the socket is full.
    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let bytes: ByteBuffer = unwrapOutboundIn(data)
        let expectedBytes: Int = bytes.readableBytes + (followingBytes ?? 0)
        var output: ByteBuffer =
            gathered.take()
            ?? ByteBufferAllocator().buffer(capacity: min(expectedBytes, Self.maxGatheredBytes))
        output.writeImmutableBuffer(bytes)
        if promise != nil || output.readableBytes + recordBytes > Self.maxGatheredBytes {
            context.write(wrapOutboundOut(output), promise: promise)
        } else {
            gathered = output
        }
    }

    func flush(context: ChannelHandlerContext) { if followingBytes == nil { send() } }

    func send() {
        guard let context else { return }
        if let output = gathered.take() { context.write(wrapOutboundOut(output), promise: nil) }
        context.flush()
    }
}

/// Follows the record headers in received bytes. It decides only when plaintext is delivered, so it
/// validates nothing.
private struct RecordCounter {
    /// The header ends with the length of the record's body.
    private static let headerBytes: Int = 5

    private var headerCount: Int = 0
    private var length: UInt16 = 0
    private var missingBytes: Int = 0
    /// The total length of the records whose plaintext has not been delivered.
    private var batchBytes: Int = 0

    /// Consumes bytes up to the body of a record that does not fit into the batch, and returns their
    /// number; nil if all fit.
    mutating func endOfBatch(in bytes: UnsafeRawBufferPointer) -> Int? {
        var offset: Int = 0
        while offset + missingBytes < bytes.count {
            length = length << 8 | UInt16(bytes[offset + missingBytes])
            offset = offset + missingBytes + 1
            missingBytes = 0
            headerCount = (headerCount + 1) % Self.headerBytes
            guard headerCount == 0 else { continue }
            missingBytes = Int(length)
            guard batchBytes == 0 || batchBytes + missingBytes <= recordBytes else {
                endBatch()
                return offset
            }
            batchBytes += missingBytes
        }
        missingBytes -= bytes.count - offset
        return nil
    }

    mutating func endBatch() { batchBytes = missingBytes > 0 ? Int(length) : 0 }
}
