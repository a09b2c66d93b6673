/// The reason why a stream's bytes are not accepted as gRPC messages.
package enum MessageViolation: Equatable {
    /// The compressed flag is set, but the stream's headers name no encoding.
    case compressed
    /// The message cannot be decompressed.
    case damaged
    /// The compressed flag is neither 0 nor 1.
    case invalidFlag
    /// The announced length is above the limit.
    case tooLarge(bytes: Int, limit: Int)
    /// The connection holds too many bytes of incomplete messages.
    case tooManyAssemblyBytes
    /// The server has no memory for the rest of the message.
    case overloaded
    /// The stream ended inside a message.
    case truncated
}

/// Reassembles a stream's gRPC messages from DATA frames.
package struct MessageAssembly {
    /// The prefix bytes received so far, most significant first.
    private var prefix: UInt64 = 0
    private var prefixCount = 0
    /// The announced length, once the prefix is complete and checked.
    private var expectedBytes = 0
    private var isCompressed = false
    /// Whether the stream's messages may be compressed with gzip.
    package var acceptsGzip = false
    /// Whether the body is plain HTTP, whose DATA frames are passed on unchanged.
    var isUnframed = false
    package private(set) var bytes: [UInt8] = []

    /// Creates an empty assembly.
    package init() {}

    /// True if no message is partly received.
    package var isEmpty: Bool { prefixCount == 0 }

    /// The result of `take`.
    package enum Taken {
        /// All bytes are consumed, and the message is still incomplete.
        case incomplete
        /// The message is complete. More bytes may remain in the range.
        case message([UInt8])
        /// The stream is invalid and must be ended.
        case violation(MessageViolation)
    }

    /// Consumes received bytes from `range`, up to the end of one message, and advances the range
    /// past them.
    package mutating func take(
        from received: [UInt8], _ range: inout Range<Int>, maximumMessageBytes: Int
    ) -> Taken {
        if isUnframed {
            defer { range = range.upperBound..<range.upperBound }
            return .message(Array(received[range]))
        }
        if prefixCount < HTTP2Constant.messagePrefixBytes {
            takePrefix(from: received, &range)
            guard prefixCount == HTTP2Constant.messagePrefixBytes else { return .incomplete }
            switch check(prefix: prefix, maximumMessageBytes: maximumMessageBytes) {
            case .length(let length): expectedBytes = length
            case .violation(let violation): return .violation(violation)
            }
        }
        let count = min(expectedBytes - bytes.count, range.count)
        let part = range.lowerBound..<(range.lowerBound + count)
        range = part.upperBound..<range.upperBound
        if count == expectedBytes {
            prefix = 0
            prefixCount = 0
            let message = received.withUnsafeBytes {
                [UInt8](UnsafeRawBufferPointer(rebasing: $0[part]))
            }
            return isCompressed ? inflate(message, maximumMessageBytes) : .message(message)
        }
        // Do not reserve the announced length: it costs an attacker only five bytes, whereas real
        // data costs both sides equally.
        bytes.append(contentsOf: received[part])
        guard bytes.count == expectedBytes else { return .incomplete }
        let message = bytes
        let wasCompressed = isCompressed
        let acceptsGzip = acceptsGzip
        self = MessageAssembly()
        self.acceptsGzip = acceptsGzip
        return wasCompressed ? inflate(message, maximumMessageBytes) : .message(message)
    }

    private mutating func inflate(_ message: [UInt8], _ maximumMessageBytes: Int) -> Taken {
        isCompressed = false
        switch Gzip.inflate(message, maximumBytes: maximumMessageBytes) {
        case .whole(let message): return .message(message)
        case .tooLarge:
            return .violation(
                .tooLarge(bytes: maximumMessageBytes + 1, limit: maximumMessageBytes))
        case .damaged: return .violation(.damaged)
        }
    }

    private mutating func takePrefix(from received: [UInt8], _ range: inout Range<Int>) {
        if prefixCount == 0, range.count >= HTTP2Constant.messagePrefixBytes {
            let start = range.lowerBound
            prefix =
                UInt64(received[start]) << 32 | UInt64(received[start + 1]) << 24
                | UInt64(received[start + 2]) << 16 | UInt64(received[start + 3]) << 8
                | UInt64(received[start + 4])
            prefixCount = HTTP2Constant.messagePrefixBytes
            range = start + HTTP2Constant.messagePrefixBytes..<range.upperBound
            return
        }
        while prefixCount < HTTP2Constant.messagePrefixBytes, let first = range.first {
            prefix = prefix << 8 | UInt64(received[first])
            prefixCount += 1
            range = (first + 1)..<range.upperBound
        }
    }

    private enum PrefixCheck {
        case length(Int)
        case violation(MessageViolation)
    }

    /// Validates the five-byte message prefix.
    private mutating func check(prefix: UInt64, maximumMessageBytes: Int) -> PrefixCheck {
        let length = Int(truncatingIfNeeded: prefix & 0xffff_ffff)
        switch prefix >> 32 {
        case 0: break
        case 1:
            guard acceptsGzip else { return .violation(.compressed) }
            isCompressed = true
        default: return .violation(.invalidFlag)
        }
        guard length <= maximumMessageBytes else {
            return .violation(.tooLarge(bytes: length, limit: maximumMessageBytes))
        }
        return .length(length)
    }
}
