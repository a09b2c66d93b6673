import NIOCore
import NIOHPACK

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// Decodes header blocks and caches the results for the last few.
///
/// A busy client sends the same block repeatedly: once its headers are in the dynamic table, a
/// request head is a few index bytes. As long as no block changes the table, equal bytes mean equal
/// headers, so a comparison replaces decoding and validation.
package struct HeaderDecoder<Parsed> {
    private struct CacheEntry {
        let block: [UInt8]
        let opening: Bool
        let parsed: Parsed
    }

    private static var cacheCapacity: Int { 4 }
    private static var maxCachedBlockBytes: Int { 512 }

    private var hpack: HPACKDecoder
    private var cache: [CacheEntry] = []
    private var nextSlot = 0
    private let parse: (HPACKHeaders, _ opening: Bool) -> Parsed

    /// Creates a decoder. The results of `parse` are cached, so it must depend only on its
    /// arguments.
    package init(
        maximumHeaderListBytes: Int, parse: @escaping (HPACKHeaders, _ opening: Bool) -> Parsed
    ) {
        hpack = HPACKDecoder(
            allocator: ByteBufferAllocator(),
            maxDynamicTableSize: HTTP2Constant.defaultHeaderTableBytes,
            maxHeaderListSize: maximumHeaderListBytes)
        self.parse = parse
    }

    /// Decodes the block in `range` of the received bytes. `opening` distinguishes a stream's first
    /// block from its trailers. A failure leaves the compression state unusable and must end the
    /// connection.
    package mutating func decode(
        _ received: [UInt8], _ range: Range<Int>, opening: Bool
    ) throws(HTTP2ConnectionError) -> Parsed {
        for place in cache.indices
        where cache[place].opening == opening
            && cache[place].block.count == range.count
            && Self.equal(received, range, cache[place].block)
        {
            return cache[place].parsed
        }
        let bytes = Array(received[range])
        var block = ByteBuffer(bytes: bytes)
        let fields: HPACKHeaders
        do {
            fields = try hpack.decodeHeaders(from: &block)
        } catch is NIOHPACKErrors.MaxHeaderListSizeViolation {
            throw HTTP2ConnectionError(.enhanceYourCalm, "header list too large")
        } catch {
            throw HTTP2ConnectionError(.compressionError, "invalid header block")
        }
        let parsed = parse(fields, opening)
        if HeaderBlockScan.changesTable(bytes) {
            cache.removeAll(keepingCapacity: true)
            nextSlot = 0
        } else if bytes.count <= Self.maxCachedBlockBytes {
            insert(CacheEntry(block: bytes, opening: opening, parsed: parsed))
        }
        return parsed
    }

    /// Returns whether the bytes in `range`, which has the block's length, equal the block.
    private static func equal(_ received: [UInt8], _ range: Range<Int>, _ block: [UInt8]) -> Bool {
        precondition(range.lowerBound >= 0 && range.lowerBound + block.count <= received.count)
        return received.withUnsafeBytes { received in
            block.isEmpty
                || memcmp(received.baseAddress! + range.lowerBound, block, block.count) == 0
        }
    }

    private mutating func insert(_ entry: CacheEntry) {
        if cache.count < Self.cacheCapacity {
            cache.append(entry)
        } else {
            cache[nextSlot] = entry
            nextSlot = (nextSlot + 1) % Self.cacheCapacity
        }
    }
}

/// Scans the structure of a header block (RFC 7541 section 6) without decoding it.
enum HeaderBlockScan {
    /// Returns whether the block adds to the dynamic table, resizes it, or is malformed.
    static func changesTable(_ block: [UInt8]) -> Bool {
        var position = 0
        while position < block.count {
            let first = block[position]
            if first & 0x80 != 0 {
                guard skipInteger(block, &position, prefixBits: 7) != nil else { return true }
            } else if first & 0xe0 != 0 {
                return true
            } else {
                guard let name = skipInteger(block, &position, prefixBits: 4) else { return true }
                if name == 0 {
                    guard skipString(block, &position) else { return true }
                }
                guard skipString(block, &position) else { return true }
            }
        }
        return false
    }

    private static func skipString(_ block: [UInt8], _ position: inout Int) -> Bool {
        guard let length = skipInteger(block, &position, prefixBits: 7),
            length <= block.count - position
        else { return false }
        position += length
        return true
    }

    private static func skipInteger(
        _ block: [UInt8], _ position: inout Int, prefixBits: Int
    ) -> Int? {
        guard position < block.count else { return nil }
        let limit = 1 << prefixBits - 1
        var value = Int(block[position]) & limit
        position += 1
        guard value == limit else { return value }
        var shift = 0
        while position < block.count, shift <= 28 {
            let byte = block[position]
            position += 1
            value += Int(byte & 0x7f) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        return nil
    }
}
