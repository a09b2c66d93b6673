import CMartletZlib
import NIOHTTP1

/// The content coding `gzip` (RFC 9110, section 8.4.1.3), for responses that are sent whole.
enum GzipEncoding {
    /// Whether a request's `Accept-Encoding` names gzip with a weight above zero.
    static func isAccepted(by headers: HTTPHeaders) -> Bool {
        headers[canonicalForm: "accept-encoding"].contains { entry in
            let parts = entry.lowercased().filter { !$0.isWhitespace }.split(separator: ";")
            let weight: Double =
                parts.first { $0.hasPrefix("q=") }.flatMap { Double($0.dropFirst(2)) } ?? 1
            return parts.first == "gzip" && weight > 0
        }
    }

    /// Returns the compressed bytes, or nil if zlib runs out of memory.
    static func compress(_ bytes: [UInt8]) -> [UInt8]? {
        var stream = z_stream()
        // Adding 16 to the window size selects gzip's header and trailer.
        let status = deflateInit2_(
            &stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, MAX_WBITS + 16, 8, Z_DEFAULT_STRATEGY,
            ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
        guard status == Z_OK else { return nil }
        defer { deflateEnd(&stream) }
        var input = bytes
        var output = [UInt8](repeating: 0, count: Int(deflateBound(&stream, uLong(bytes.count))))
        let result = input.withUnsafeMutableBufferPointer { input in
            output.withUnsafeMutableBufferPointer { output in
                stream.next_in = input.baseAddress
                stream.avail_in = uInt(input.count)
                stream.next_out = output.baseAddress
                stream.avail_out = uInt(output.count)
                return deflate(&stream, Z_FINISH)
            }
        }
        return result == Z_STREAM_END ? Array(output.prefix(Int(stream.total_out))) : nil
    }
}
