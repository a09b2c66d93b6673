import CMartletZlib

/// Decompresses gzip messages (RFC 1952).
enum Gzip {
    /// The result of decompressing a message.
    enum Inflated {
        case whole([UInt8])
        /// The decompressed size exceeds the limit.
        case tooLarge
        case damaged
    }

    private static let pieceBytes = 64 << 10

    /// Decompresses a message. The limit applies to the decompressed size.
    static func inflate(_ compressed: [UInt8], maximumBytes: Int) -> Inflated {
        var stream = z_stream()
        // Adding 16 selects gzip's header and trailer, which contain the checksum.
        let window = MAX_WBITS + 16
        guard
            inflateInit2_(&stream, window, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
                == Z_OK
        else { return .damaged }
        defer { inflateEnd(&stream) }
        var message: [UInt8] = []
        var input = compressed
        return input.withUnsafeMutableBufferPointer { input in
            stream.next_in = input.baseAddress
            stream.avail_in = UInt32(input.count)
            while true {
                let isOver = appendPiece(of: &stream, to: &message)
                guard message.count <= maximumBytes else { return .tooLarge }
                switch isOver {
                case nil: return .damaged
                // Trailing bytes after the gzip stream are an error.
                case true?: return stream.avail_in == 0 ? .whole(message) : .damaged
                case false?: continue
                }
            }
        }
    }

    /// Decompresses the next chunk. Returns whether it was the last, or nil if the input is corrupt
    /// or truncated.
    private static func appendPiece(of stream: inout z_stream, to message: inout [UInt8]) -> Bool? {
        var code = Z_OK
        let piece = [UInt8](unsafeUninitializedCapacity: pieceBytes) { buffer, count in
            stream.next_out = buffer.baseAddress
            stream.avail_out = UInt32(buffer.count)
            code = CMartletZlib.inflate(&stream, Z_NO_FLUSH)
            count = buffer.count - Int(stream.avail_out)
        }
        message += piece
        switch code {
        case Z_STREAM_END: return true
        case Z_OK: return false
        default: return nil
        }
    }
}
