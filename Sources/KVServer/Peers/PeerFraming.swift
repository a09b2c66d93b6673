import MartletByteCoding
import MartletDurableLog
import NIOCore

/// Frames between members: length u32, CRC-32C u32 over the payload, payload; little-endian.
enum PeerFraming {
    /// The maximum frame size, which leaves ample margin above the largest append.
    static let maxFrameBytes = 64 << 20
    static let headerBytes = 8

    static func append(_ payload: [UInt8], to buffer: inout ByteBuffer) {
        // Write the frame in one call, because each buffer access costs an exclusivity check.
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: payload.count + headerBytes) {
            destination in
            payload.withUnsafeBytes { payload in
                let checksum = CRC32C.extend(0, over: payload)
                destination.store(littleEndian: UInt32(payload.count), at: 0)
                destination.store(littleEndian: checksum, at: 4)
                UnsafeMutableRawBufferPointer(rebasing: destination[headerBytes...])
                    .copyBytes(from: payload)
            }
            return payload.count + headerBytes
        }
    }

    static func frame(_ payload: [UInt8]) -> ByteBuffer {
        var buffer = ByteBuffer()
        append(payload, to: &buffer)
        return buffer
    }
}

/// Splits a connection's bytes into frames. Each byte is copied once, into its frame.
struct PeerFrameDecoder {
    /// The result of parsing the received bytes.
    enum Next {
        case frame([UInt8])
        /// All bytes are consumed, and more are needed.
        case incomplete
        case malformed(reason: String)
    }

    /// The most capacity reserved in advance, because a peer may announce a large frame and never
    /// send it.
    private static let maxReservedBytes = 1 << 20

    /// The bytes of a partly received header.
    private var header = ByteBuffer()
    private var frame: (payload: [UInt8], missing: Int, checksum: UInt32)?

    mutating func next(from received: inout ByteBuffer) -> Next {
        if frame == nil {
            guard let (length, checksum) = takeHeader(from: &received) else { return .incomplete }
            guard length <= PeerFraming.maxFrameBytes else {
                return .malformed(reason: "a frame length of \(length) bytes exceeds the limit")
            }
            frame = ([], Int(length), checksum)
            frame!.payload.reserveCapacity(min(Int(length), Self.maxReservedBytes))
        }
        let count = min(frame!.missing, received.readableBytes)
        received.withUnsafeReadableBytes {
            frame!.payload.append(contentsOf: UnsafeRawBufferPointer(rebasing: $0.prefix(count)))
        }
        received.moveReaderIndex(forwardBy: count)
        frame!.missing -= count
        guard frame!.missing == 0 else { return .incomplete }
        let whole = frame!
        frame = nil
        guard CRC32C.checksum(whole.payload) == whole.checksum else {
            return .malformed(reason: "a frame's checksum does not match")
        }
        return .frame(whole.payload)
    }

    private mutating func takeHeader(
        from received: inout ByteBuffer
    ) -> (length: UInt32, checksum: UInt32)? {
        guard received.readableBytes > 0 else { return nil }
        if header.readableBytes == 0, received.readableBytes >= PeerFraming.headerBytes {
            return Self.readHeader(&received)
        }
        let missing = PeerFraming.headerBytes - header.readableBytes
        var piece = received.readSlice(length: min(missing, received.readableBytes))!
        header.writeBuffer(&piece)
        guard header.readableBytes == PeerFraming.headerBytes else { return nil }
        defer { header.clear() }
        return Self.readHeader(&header)
    }

    private static func readHeader(
        _ bytes: inout ByteBuffer
    ) -> (length: UInt32, checksum: UInt32) {
        defer { bytes.moveReaderIndex(forwardBy: PeerFraming.headerBytes) }
        return bytes.withUnsafeReadableBytes { bytes in
            (bytes.integer(at: 0), bytes.integer(at: 4))
        }
    }
}

/// Splits received bytes into frames and passes them to callbacks. Each connection has one handler,
/// used on its event loop.
final class PeerFrameHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// The handlers for a connection's events.
    struct Callbacks {
        var active: (Channel) -> Void = { _ in }
        var frame: (Channel, [UInt8]) -> Void
        var malformed: (Channel, String) -> Void
        var inactive: (Channel) -> Void
        /// Called after `malformed` if the connection has begun like a member's TLS handshake.
        var refusedTLS: () -> Void = {}
        /// Called before `inactive` if either side of an outbound connection rejects a certificate.
        var certificateRejected: (_ reason: String) -> Void = { _ in }
    }

    private let callbacks: Callbacks
    @exclusivity(unchecked) private var frameDecoder = PeerFrameDecoder()
    @exclusivity(unchecked) private var isFirstRead: Bool = true

    init(_ callbacks: Callbacks) { self.callbacks = callbacks }

    func channelActive(context: ChannelHandlerContext) { callbacks.active(context.channel) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        if isFirstRead, let hello = TLSClientHello(bytes) {
            refuse(hello, on: context.channel)
            return context.close(promise: nil)
        }
        isFirstRead = false
        while true {
            switch frameDecoder.next(from: &bytes) {
            case .frame(let payload): callbacks.frame(context.channel, payload)
            case .incomplete: return
            case .malformed(let reason):
                callbacks.malformed(context.channel, reason)
                context.close(promise: nil)
                return
            }
        }
    }

    private func refuse(_ hello: TLSClientHello, on channel: Channel) {
        if hello.offersProtocol {
            callbacks.malformed(channel, "a TLS client has connected; it needs the client port")
        } else {
            callbacks.malformed(
                channel, "the peer uses TLS, but this member has no --peer-cert-file")
            callbacks.refusedTLS()
        }
    }

    func channelInactive(context: ChannelHandlerContext) { callbacks.inactive(context.channel) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
