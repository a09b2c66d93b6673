import NIOCore

/// Over TCP, each DNS message follows its length in two bytes (RFC 1035, section 4.2.2).
struct DNSFraming: NIOSingleStepByteToMessageDecoder, MessageToByteEncoder {
    typealias InboundOut = ByteBuffer

    func decode(buffer: inout ByteBuffer) -> ByteBuffer? {
        buffer.readLengthPrefixedSlice(as: UInt16.self)
    }

    func decodeLast(buffer: inout ByteBuffer, seenEOF: Bool) -> ByteBuffer? {
        decode(buffer: &buffer)
    }

    func encode(data: ByteBuffer, out: inout ByteBuffer) throws {
        try out.writeLengthPrefixed(as: UInt16.self) { $0.writeImmutableBuffer(data) }
    }
}
