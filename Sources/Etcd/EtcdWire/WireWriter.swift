/// Appends protobuf fields to a byte array that the caller owns.
///
/// Scalar and bytes fields follow proto3: a zero or empty value is omitted. Functions with
/// `Present` in their name always write the field, as oneof members and list elements require. Each
/// `size` function returns exactly the number of bytes that its `append` function appends.
public enum WireWriter {
    /// Returns the encoded size of a varint: 1 to 10 bytes.
    @inlinable
    public static func varintSize(_ value: UInt64) -> Int {
        // Seven payload bits a byte: ⌈bits / 7⌉ for bits ≥ 1, by multiplication.
        let bits = 64 - (value | 1).leadingZeroBitCount
        return (bits * 9 + 64) >> 6
    }

    /// Returns the encoded size of a field's tag.
    @inlinable
    public static func tagSize(_ field: UInt32) -> Int {
        varintSize(UInt64(field) << 3)
    }

    /// Appends a varint.
    @inlinable
    public static func appendVarint(_ value: UInt64, to out: inout [UInt8]) {
        if value < 0x80 {
            out.append(UInt8(truncatingIfNeeded: value))
        } else {
            appendLongVarint(value, to: &out)
        }
    }

    /// Encodes into a temporary buffer and appends once, because each `append` checks the array's
    /// uniqueness and capacity.
    @usableFromInline
    static func appendLongVarint(_ value: UInt64, to out: inout [UInt8]) {
        withUnsafeTemporaryAllocation(byteCount: 10, alignment: 1) { buffer in
            let end = store(value, in: buffer, at: 0)
            out.append(contentsOf: UnsafeRawBufferPointer(rebasing: buffer[..<end]))
        }
    }

    /// Stores a varint at `start`, where ten bytes must be available. Returns its end offset.
    static func store(
        _ value: UInt64, in buffer: UnsafeMutableRawBufferPointer, at start: Int
    ) -> Int {
        var rest = value
        var end = start
        while rest >= 0x80 {
            buffer[end] = UInt8(truncatingIfNeeded: rest) | 0x80
            rest >>= 7
            end += 1
        }
        buffer[end] = UInt8(truncatingIfNeeded: rest)
        return end + 1
    }

    /// Appends a field's tag.
    @inlinable
    public static func appendTag(_ field: UInt32, _ wireType: WireType, to out: inout [UInt8]) {
        appendVarint(UInt64(field) << 3 | UInt64(wireType.rawValue), to: &out)
    }

    // MARK: Integers

    /// Returns the number of bytes that `appendUInt64` appends.
    @inlinable
    public static func uint64Size(_ field: UInt32, _ value: UInt64) -> Int {
        value == 0 ? 0 : tagSize(field) + varintSize(value)
    }

    /// Appends a uint64 field unless it is zero.
    @inlinable
    public static func appendUInt64(_ field: UInt32, _ value: UInt64, to out: inout [UInt8]) {
        guard value != 0 else { return }
        appendPresentUInt64(field, value, to: &out)
    }

    /// Returns the number of bytes that `appendPresentUInt64` appends.
    @inlinable
    public static func presentUInt64Size(_ field: UInt32, _ value: UInt64) -> Int {
        tagSize(field) + varintSize(value)
    }

    /// Appends a uint64 field even when it is zero.
    @inlinable
    public static func appendPresentUInt64(
        _ field: UInt32, _ value: UInt64, to out: inout [UInt8]
    ) {
        appendTag(field, .varint, to: &out)
        appendVarint(value, to: &out)
    }

    /// Appends a fixed64 field.
    public static func appendFixed64(_ field: UInt32, _ value: UInt64, to out: inout [UInt8]) {
        appendTag(field, .fixed64, to: &out)
        withUnsafeBytes(of: value.littleEndian) { out.append(contentsOf: $0) }
    }

    /// Returns the number of bytes that `appendInt64` appends.
    @inlinable
    public static func int64Size(_ field: UInt32, _ value: Int64) -> Int {
        uint64Size(field, UInt64(bitPattern: value))
    }

    /// Appends an int64 field unless it is zero. Negative values take ten bytes.
    @inlinable
    public static func appendInt64(_ field: UInt32, _ value: Int64, to out: inout [UInt8]) {
        appendUInt64(field, UInt64(bitPattern: value), to: &out)
    }

    /// Returns the number of bytes that `appendEnum` appends.
    @inlinable
    public static func enumSize(_ field: UInt32, _ value: Int32) -> Int {
        int64Size(field, Int64(value))
    }

    /// Appends an enum field unless it is zero.
    @inlinable
    public static func appendEnum(_ field: UInt32, _ value: Int32, to out: inout [UInt8]) {
        appendInt64(field, Int64(value), to: &out)
    }

    /// Returns the number of bytes that `appendBool` appends.
    @inlinable
    public static func boolSize(_ field: UInt32, _ value: Bool) -> Int {
        value ? tagSize(field) + 1 : 0
    }

    /// Appends a bool field if it is true.
    @inlinable
    public static func appendBool(_ field: UInt32, _ value: Bool, to out: inout [UInt8]) {
        appendUInt64(field, value ? 1 : 0, to: &out)
    }

    // MARK: Bytes

    /// Returns the number of bytes that `appendBytes` appends for a value of `count` bytes.
    @inlinable
    public static func bytesSize(_ field: UInt32, count: Int) -> Int {
        count == 0 ? 0 : presentBytesSize(field, count: count)
    }

    /// Returns the size of a length-delimited field with `count` bytes of content, even if empty.
    @inlinable
    public static func presentBytesSize(_ field: UInt32, count: Int) -> Int {
        tagSize(field) + varintSize(UInt64(count)) + count
    }

    /// Appends a bytes field even when it is empty.
    @inlinable
    public static func appendPresentBytes(
        _ field: UInt32, _ value: UnsafeRawBufferPointer, to out: inout [UInt8]
    ) {
        appendMessageHead(field, size: value.count, to: &out)
        out.append(contentsOf: value)
    }

    /// Appends a bytes field unless it is empty.
    @inlinable
    public static func appendBytes(
        _ field: UInt32, _ value: ArraySlice<UInt8>, to out: inout [UInt8]
    ) {
        guard !value.isEmpty else { return }
        appendPresentBytes(field, value, to: &out)
    }

    /// Appends a bytes field even when it is empty.
    @inlinable
    public static func appendPresentBytes(
        _ field: UInt32, _ value: ArraySlice<UInt8>, to out: inout [UInt8]
    ) {
        appendMessageHead(field, size: value.count, to: &out)
        out.append(contentsOf: value)
    }

    /// Appends a string field unless it is empty.
    @inlinable
    public static func appendString(_ field: UInt32, _ value: String, to out: inout [UInt8]) {
        guard !value.isEmpty else { return }
        appendMessageHead(field, size: value.utf8.count, to: &out)
        out.append(contentsOf: value.utf8)
    }

    // MARK: Nested messages

    /// Appends tag and length of a nested message of known size; its `size` bytes must follow.
    @inlinable
    public static func appendMessageHead(_ field: UInt32, size: Int, to out: inout [UInt8]) {
        appendTag(field, .lengthDelimited, to: &out)
        appendVarint(UInt64(size), to: &out)
    }

    /// The position of a nested message whose size is not known yet.
    public struct OpenMessage: Sendable {
        @usableFromInline let bodyStart: Int

        @inlinable
        init(bodyStart: Int) {
            self.bodyStart = bodyStart
        }
    }

    /// Starts a nested message of unknown size. Append its fields, then call `endMessage`.
    ///
    /// One byte is reserved for the length, so `endMessage` shifts a body of 128 bytes or more.
    /// That shift costs less than a separate pass to compute the size of a scan's results.
    @inlinable
    public static func beginMessage(_ field: UInt32, to out: inout [UInt8]) -> OpenMessage {
        appendTag(field, .lengthDelimited, to: &out)
        out.append(0)
        return OpenMessage(bodyStart: out.count)
    }

    /// Ends the innermost open message by writing its length.
    @inlinable
    public static func endMessage(_ message: OpenMessage, to out: inout [UInt8]) {
        let size = out.count - message.bodyStart
        precondition(size >= 0, "the buffer shrank below an open message")
        if size < 0x80 {
            out[message.bodyStart - 1] = UInt8(truncatingIfNeeded: size)
        } else {
            widenLength(size: size, bodyStart: message.bodyStart, in: &out)
        }
    }

    @usableFromInline
    static func widenLength(size: Int, bodyStart: Int, in out: inout [UInt8]) {
        let extra = varintSize(UInt64(size)) - 1
        out.append(contentsOf: repeatElement(0, count: extra))
        // The body is at the end of `out`, which has just grown by `extra`, so both slices are in
        // bounds. `copyMemory` allows them to overlap.
        out.withUnsafeMutableBytes { buffer in
            let body = UnsafeMutableRawBufferPointer(
                rebasing: buffer[(bodyStart + extra)..<(bodyStart + extra + size)])
            body.copyMemory(
                from: UnsafeRawBufferPointer(rebasing: buffer[bodyStart..<(bodyStart + size)]))
            _ = store(UInt64(size), in: buffer, at: bodyStart - 1)
        }
    }
}
