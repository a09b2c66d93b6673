import MartletByteCoding

/// Writes fields of a precomputed total size into the spare capacity of an array.
///
/// Each `Array.append` checks uniqueness and capacity; this type checks them once per message. A
/// key-value of 256 bytes took 1,030 instructions with sixteen appends, and takes 600 this way.
/// Field numbers must not exceed 15.
struct FieldBuffer {
    private let buffer: UnsafeMutableRawBufferPointer
    private var end = 0

    /// Appends the output of `write`, which must be exactly `byteCount` bytes.
    @inline(__always)
    static func append(
        byteCount: Int, to out: inout [UInt8], _ write: (inout FieldBuffer) -> Void
    ) {
        out.append(byteCount: byteCount) { bytes in
            var buffer = FieldBuffer(buffer: bytes)
            write(&buffer)
            return buffer.end
        }
    }

    private init(buffer: UnsafeMutableRawBufferPointer) { self.buffer = buffer }

    @inline(__always)
    private mutating func write(byte: UInt8) {
        precondition(end < buffer.count, "the message exceeds its computed size")
        buffer[end] = byte
        end += 1
    }

    /// Writes a varint byte by byte. Computing its size first in order to use `WireWriter.store`
    /// took 100 more instructions per response.
    @inline(__always)
    private mutating func write(varint value: UInt64) {
        if value < 0x80 {
            write(byte: UInt8(truncatingIfNeeded: value))
        } else {
            write(long: value)
        }
    }

    private mutating func write(long value: UInt64) {
        var rest = value
        if rest >> 56 != 0 {
            writeLow56(of: rest)
            rest >>= 56
        }
        while rest >= 0x80 {
            write(byte: UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        write(byte: UInt8(truncatingIfNeeded: rest))
    }

    /// Writes the first eight bytes of a longer varint in one store. The IDs in a header are this
    /// long, and writing them byte by byte takes half of the header's time.
    private mutating func writeLow56(of value: UInt64) {
        precondition(buffer.count - end >= 8, "the message exceeds its computed size")
        // Split into halves repeatedly, until each group of seven bits is in its own byte.
        var spread = value & 0x00ff_ffff_ffff_ffff
        spread = spread & 0x0fff_ffff | (spread & ~0x0fff_ffff) << 4
        spread = spread & 0x0000_3fff_0000_3fff | (spread & 0x0fff_c000_0fff_c000) << 2
        spread = spread & 0x007f_007f_007f_007f | (spread & 0x3f80_3f80_3f80_3f80) << 1
        spread |= 0x8080_8080_8080_8080
        buffer.store(littleEndian: spread, at: end)
        end += 8
    }

    /// Writes a uint64 field unless it is zero.
    mutating func write(_ field: UInt8, _ value: UInt64) {
        guard value != 0 else { return }
        write(byte: field << 3 | WireType.varint.rawValue)
        write(varint: value)
    }

    /// Writes an int64 field unless it is zero. Negative values take ten bytes.
    mutating func write(_ field: UInt8, _ value: Int64) { write(field, UInt64(bitPattern: value)) }

    /// Writes the tag and length of a nested message.
    mutating func writeHead(_ field: UInt8, size: Int) {
        write(byte: field << 3 | WireType.lengthDelimited.rawValue)
        write(varint: UInt64(size))
    }

    /// Writes a bytes field unless it is empty.
    mutating func write(_ field: UInt8, _ bytes: UnsafeRawBufferPointer) {
        guard !bytes.isEmpty else { return }
        writeHead(field, size: bytes.count)
        write(encoded: bytes)
    }

    /// Writes raw bytes: encoded fields, or the content of a field after `writeHead`.
    mutating func write(encoded bytes: UnsafeRawBufferPointer) {
        precondition(buffer.count - end >= bytes.count, "the message exceeds its computed size")
        // The precondition checks the bounds, and the array's spare capacity cannot overlap
        // `bytes`.
        UnsafeMutableRawBufferPointer(rebasing: buffer[end...]).copyMemory(from: bytes)
        end += bytes.count
    }
}
