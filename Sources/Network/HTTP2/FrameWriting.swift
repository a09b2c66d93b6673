import NIOCore

extension ByteBuffer {
    /// Appends a frame's nine-byte header.
    mutating func writeFrameHeader(_ header: FrameHeader) {
        writeWithUnsafeMutableBytes(minimumWritableBytes: HTTP2Constant.frameHeaderBytes) { bytes in
            var writer = FrameWriter(bytes)
            writer.write(header)
            return writer.end
        }
    }

    /// Overwrites the header of the frame at `index`, which must not precede the reader index.
    mutating func setFrameHeader(_ header: FrameHeader, at index: Int) {
        let start = index - readerIndex
        withUnsafeMutableReadableBytes { bytes in
            var writer = FrameWriter(UnsafeMutableRawBufferPointer(rebasing: bytes[start...]))
            writer.write(header)
        }
    }

    mutating func writeSettingsFrame(_ settings: [(identifier: UInt16, value: Int)]) {
        writeFrameHeader(
            FrameHeader(
                length: settings.count * 6, type: FrameType.settings, flags: 0, streamID: 0))
        for setting in settings {
            writeInteger(setting.identifier)
            writeInteger(UInt32(clamping: setting.value))
        }
    }

    mutating func writeSettingsAcknowledgement() {
        writeFrameHeader(
            FrameHeader(
                length: 0, type: FrameType.settings, flags: FrameFlags.acknowledge, streamID: 0))
    }

    mutating func writePingFrame(_ data: UInt64, acknowledge: Bool) {
        writeFrameHeader(
            FrameHeader(
                length: 8, type: FrameType.ping,
                flags: acknowledge ? FrameFlags.acknowledge : 0, streamID: 0))
        writeInteger(data)
    }

    mutating func writeWindowUpdateFrame(_ streamID: UInt32, increment: Int) {
        writeFrameHeader(
            FrameHeader(length: 4, type: FrameType.windowUpdate, flags: 0, streamID: streamID))
        writeInteger(UInt32(truncatingIfNeeded: increment))
    }

    mutating func writeResetStreamFrame(_ streamID: UInt32, _ code: HTTP2ErrorCode) {
        writeFrameHeader(
            FrameHeader(length: 4, type: FrameType.resetStream, flags: 0, streamID: streamID))
        writeInteger(code.rawValue)
    }

    mutating func writeGoAwayFrame(
        lastStreamID: UInt32, _ code: HTTP2ErrorCode, reason: String
    ) {
        let text = reason.utf8.prefix(1_024)
        writeFrameHeader(
            FrameHeader(length: 8 + text.count, type: FrameType.goAway, flags: 0, streamID: 0))
        writeInteger(lastStreamID)
        writeInteger(code.rawValue)
        writeBytes(text)
    }

    /// Appends a header block: one HEADERS frame, and CONTINUATION frames if it does not fit.
    mutating func writeHeadersFrame(
        _ streamID: UInt32, block: [UInt8], endStream: Bool, maximumFrameBytes: Int,
        tableSizeUpdate: Bool = false
    ) {
        // RFC 7541 section 4.2: after the peer shrinks its table, the next block must begin with a
        // table size update. We set the size to zero.
        let block = tableSizeUpdate ? [0x20] + block : block
        let endStreamFlag = endStream ? FrameFlags.endStream : 0
        if block.count <= maximumFrameBytes {
            writeFrameHeader(
                FrameHeader(
                    length: block.count, type: FrameType.headers,
                    flags: FrameFlags.endHeaders | endStreamFlag, streamID: streamID))
            writeBytes(block)
            return
        }
        var start = 0
        while start < block.count {
            let end = min(start + maximumFrameBytes, block.count)
            writeFrameHeader(
                FrameHeader(
                    length: end - start,
                    type: start == 0 ? FrameType.headers : FrameType.continuation,
                    flags: (start == 0 ? endStreamFlag : 0)
                        | (end == block.count ? FrameFlags.endHeaders : 0),
                    streamID: streamID))
            writeBytes(block[start..<end])
            start = end
        }
    }
}

/// Writes frames into preallocated memory. A whole response then takes one buffer check, whereas
/// each integer written to a `ByteBuffer` costs about 300 instructions.
struct FrameWriter {
    private let buffer: UnsafeMutableRawBufferPointer
    private(set) var end = 0

    init(_ writer: UnsafeMutableRawBufferPointer) { self.buffer = writer }

    mutating func write(_ header: FrameHeader) {
        write(UInt32(truncatingIfNeeded: header.length) << 8 | UInt32(header.type))
        write(header.flags)
        write(header.streamID)
    }

    mutating func write(_ value: some FixedWidthInteger) {
        let size = value.bitWidth / 8
        precondition(buffer.count - end >= size, "the reserved capacity is too small")
        buffer.storeBytes(of: value.bigEndian, toByteOffset: end, as: type(of: value))
        end += size
    }

    /// Writes one DATA frame that contains one gRPC message.
    mutating func write(message: [UInt8], streamID: UInt32) {
        write(
            FrameHeader(
                length: HTTP2Constant.messagePrefixBytes + message.count, type: FrameType.data,
                flags: 0, streamID: streamID))
        write(UInt8(0))
        write(UInt32(message.count))
        write(message)
    }

    mutating func write(_ bytes: [UInt8]) {
        precondition(buffer.count - end >= bytes.count, "the reserved capacity is too small")
        bytes.withUnsafeBytes { source in
            // The precondition guarantees the bounds, and the two buffers do not overlap.
            UnsafeMutableRawBufferPointer(rebasing: buffer[end...]).copyMemory(from: source)
        }
        end += bytes.count
    }
}
