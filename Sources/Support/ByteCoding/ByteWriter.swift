/// Writes fields into presized space at the end of an array, so that the array's uniqueness and
/// capacity are checked only once. Writing beyond that space traps. `ByteReader` reads the format.
@usableFromInline package struct ByteWriter {
    @usableFromInline let bytes: UnsafeMutableRawBufferPointer
    @usableFromInline var offset = 0

    /// Appends the output of `write`, which must write exactly `byteCount` bytes.
    @inlinable @inline(__always)
    package static func append(
        byteCount: Int, to out: inout [UInt8], _ write: (inout ByteWriter) -> Void
    ) {
        out.append(byteCount: byteCount) { bytes in
            var writer = ByteWriter(bytes: bytes)
            write(&writer)
            return writer.offset
        }
    }

    @inlinable init(bytes: UnsafeMutableRawBufferPointer) { self.bytes = bytes }

    /// Writes a little-endian integer.
    @inlinable @inline(__always)
    package mutating func write(_ number: some FixedWidthInteger) {
        let end = offset + MemoryLayout.size(ofValue: number)
        precondition(end <= bytes.count)
        bytes.store(littleEndian: number, at: offset)
        offset = end
    }

    /// Writes bytes without a length prefix.
    @inlinable @inline(__always)
    package mutating func write(_ source: UnsafeRawBufferPointer) {
        precondition(offset + source.count <= bytes.count)
        UnsafeMutableRawBufferPointer(rebasing: bytes[offset...]).copyMemory(from: source)
        offset += source.count
    }
}
