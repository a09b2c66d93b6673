import NIOCore

/// Splits received bytes into frames. A frame is returned once it is complete, and its payload is a
/// range of `bytes`, which avoids a copy.
///
/// Received bytes are copied once into an array, because each `ByteBuffer` access costs an
/// exclusivity check and a request takes ten accesses.
package struct FrameReader {
    package private(set) var bytes: [UInt8] = []
    /// The index of the first unconsumed byte.
    private var start = 0
    private var remainingPreface: Int
    /// The size of the last returned frame, which stays readable in `bytes` until the next is
    /// requested.
    private var currentFrameBytes = 0
    private let maximumFrameBytes = HTTP2Constant.defaultFrameBytes

    /// Creates a reader. A server's reader first expects the client's connection preface.
    init(expectsPreface: Bool) {
        remainingPreface = expectsPreface ? HTTP2Constant.preface.count : 0
    }

    /// The number of unconsumed bytes, including the last returned frame.
    package var heldByteCount: Int { bytes.count - start }

    /// Appends received bytes. This invalidates the ranges of earlier frames.
    mutating func append(_ received: ByteBuffer) {
        dropCurrentFrame()
        received.withUnsafeReadableBytes { received in
            if start == bytes.count {
                bytes = Array(received)
            } else {
                bytes.removeSubrange(..<start)
                bytes.append(contentsOf: received)
            }
        }
        start = 0
    }

    /// Keeps only an incomplete frame, so that an idle connection does not hold its last read.
    mutating func releaseConsumed() {
        guard heldByteCount > 0 else { return discardAll() }
        if start > 0 {
            bytes = Array(bytes[start...])
            start = 0
        }
    }

    /// Discards all buffered bytes.
    mutating func discardAll() {
        bytes = []
        start = 0
        currentFrameBytes = 0
    }

    private mutating func dropCurrentFrame() {
        start += currentFrameBytes
        currentFrameBytes = 0
    }

    /// Reads a big-endian 32-bit integer from the received bytes.
    func word(at index: Int) -> UInt32 {
        UInt32(bytes[index]) << 24 | UInt32(bytes[index + 1]) << 16
            | UInt32(bytes[index + 2]) << 8 | UInt32(bytes[index + 3])
    }

    /// A complete frame: its header, and its payload's range in `bytes`.
    struct Frame {
        var header: FrameHeader
        var payload: Range<Int>
    }

    /// Returns the next complete frame, or nil if more bytes are needed.
    mutating func next() throws(HTTP2ConnectionError) -> Frame? {
        dropCurrentFrame()
        if remainingPreface > 0 {
            guard try readPreface() else { return nil }
        }
        guard heldByteCount >= HTTP2Constant.frameHeaderBytes else { return nil }
        let lengthAndType = word(at: start)
        let length = Int(lengthAndType >> 8)
        guard length <= maximumFrameBytes else {
            throw HTTP2ConnectionError(.frameSizeError, "frame larger than SETTINGS_MAX_FRAME_SIZE")
        }
        let payloadStart = start + HTTP2Constant.frameHeaderBytes
        let total = HTTP2Constant.frameHeaderBytes + length
        guard heldByteCount >= total else { return nil }
        currentFrameBytes = total
        return Frame(
            header: FrameHeader(
                length: length, type: UInt8(truncatingIfNeeded: lengthAndType),
                flags: bytes[start + 4],
                streamID: word(at: start + 5) & HTTP2Constant.maximumStreamID),
            payload: payloadStart..<(payloadStart + length))
    }

    /// Checks the part of the preface that has arrived. Returns true once it is complete.
    private mutating func readPreface() throws(HTTP2ConnectionError) -> Bool {
        let preface = HTTP2Constant.preface
        let count = min(remainingPreface, heldByteCount)
        let offset = preface.count - remainingPreface
        guard bytes[start..<(start + count)] == preface[offset..<(offset + count)] else {
            throw HTTP2ConnectionError(.protocolError, "no HTTP/2 connection preface")
        }
        start += count
        remainingPreface -= count
        return remainingPreface == 0
    }
}
