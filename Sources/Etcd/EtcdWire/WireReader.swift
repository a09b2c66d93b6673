import MartletByteCoding

/// Reads the fields of one protobuf message, and of messages inside it, in place.
///
/// The loop is always the same: `nextTag()` until it returns nil, and for each tag exactly one of
/// the typed reads or `skip`. Slices share the storage of the message.
public struct WireReader: Sendable {
    @usableFromInline let bytes: ArraySlice<UInt8>
    @usableFromInline var position: Int
    @usableFromInline var end: Int

    /// Starts at the first byte of a message.
    @inlinable
    public init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        self.position = bytes.startIndex
        self.end = bytes.endIndex
    }

    /// Whether all fields of the current message have been read.
    @inlinable
    public var isAtEnd: Bool { position == end }

    /// Bytes of the message read so far.
    package var readCount: Int { position - bytes.startIndex }

    /// The next field's tag, or nil at the end of the message.
    @inlinable
    public mutating func nextTag() throws(WireError) -> WireTag? {
        guard position < end else { return nil }
        let raw = try varint()
        guard raw <= UInt64(UInt32.max), raw >= 8 else { throw .invalidTag }
        let kind = UInt8(truncatingIfNeeded: raw & 7)
        guard let wireType = WireType(rawValue: kind) else {
            throw kind == 3 || kind == 4 ? .group : .invalidTag
        }
        return WireTag(fieldNumber: UInt32(truncatingIfNeeded: raw >> 3), wireType: wireType)
    }

    /// Reads a varint of at most 64 bits.
    @inlinable
    public mutating func varint() throws(WireError) -> UInt64 {
        guard position < end else { throw .truncated }
        let first = bytes[position]
        position += 1
        if first < 0x80 { return UInt64(first) }
        // Fast path for two bytes, the typical length of a value or an operation.
        if position < end {
            let second = bytes[position]
            if second < 0x80 {
                position += 1
                return UInt64(first & 0x7f) | UInt64(second) << 7
            }
        }
        return try varintTail(UInt64(first & 0x7f))
    }

    @usableFromInline
    mutating func varintTail(_ first: UInt64) throws(WireError) -> UInt64 {
        if let rest = varintRest() { return first | rest << 7 }
        var value = first
        var shift: UInt64 = 7
        while true {
            guard position < end else { throw .truncated }
            let byte = bytes[position]
            position += 1
            // The tenth byte carries the last of the 64 bits.
            if shift == 63, byte > 1 { throw .overlongVarint }
            value |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
    }

    /// Decodes the rest of a varint of at most nine bytes with one load. Returns nil if the varint
    /// is longer or fewer than eight bytes remain. Decoding an ID byte by byte takes half of a
    /// request's decoding time.
    private mutating func varintRest() -> UInt64? {
        guard end - position >= 8 else { return nil }
        let offset = position - bytes.startIndex
        let next = bytes.withUnsafeBytes { $0.integer(UInt64.self, at: offset) }
        // The last byte is the first one without the continuation bit.
        let last = ~next & 0x8080_8080_8080_8080
        guard last != 0 else { return nil }
        position += last.trailingZeroBitCount / 8 + 1
        // Merge adjacent groups of seven bits until they form one integer.
        var value = next & (last ^ (last - 1)) & 0x7f7f_7f7f_7f7f_7f7f
        value = value & 0x007f_007f_007f_007f | (value & 0x7f00_7f00_7f00_7f00) >> 1
        value = value & 0x0000_3fff_0000_3fff | (value & 0x3fff_0000_3fff_0000) >> 2
        return value & 0x0fff_ffff | (value & 0x0fff_ffff_0000_0000) >> 4
    }

    /// Reads a length prefix, skips the content and returns its range.
    @inlinable
    mutating func lengthDelimitedRange() throws(WireError) -> Range<Int> {
        let length = try varint()
        guard length <= UInt64(end - position) else { throw .truncated }
        let start = position
        position += Int(truncatingIfNeeded: length)
        return start..<position
    }

    /// The value of a bytes, string or message field.
    @inlinable
    public mutating func readBytes(_ tag: WireTag) throws(WireError) -> ArraySlice<UInt8> {
        bytes[try readRange(tag)]
    }

    /// Reads a bytes, string or message field and returns the range of its value in the message.
    @inlinable
    public mutating func readRange(_ tag: WireTag) throws(WireError) -> Range<Int> {
        guard tag.wireType == .lengthDelimited else {
            throw .wrongWireType(fieldNumber: tag.fieldNumber)
        }
        return try lengthDelimitedRange()
    }

    /// Decodes a nested message by narrowing this reader to it; `read` must consume it completely.
    /// A separate reader for each operation of a transaction would cost two more retains.
    @inline(__always)
    mutating func readMessage<Message>(
        _ tag: WireTag, _ read: (inout WireReader) throws(WireError) -> Message
    ) throws(WireError) -> Message {
        let outerEnd = end
        let range = try readRange(tag)
        position = range.lowerBound
        end = range.upperBound
        let message = try read(&self)
        precondition(isAtEnd, "a nested message was not read completely")
        end = outerEnd
        return message
    }

    /// The value of a uint64 field.
    @inlinable
    public mutating func readUInt64(_ tag: WireTag) throws(WireError) -> UInt64 {
        guard tag.wireType == .varint else { throw .wrongWireType(fieldNumber: tag.fieldNumber) }
        return try varint()
    }

    /// The value of an int64 field (two's complement, not zigzag).
    @inlinable
    public mutating func readInt64(_ tag: WireTag) throws(WireError) -> Int64 {
        Int64(bitPattern: try readUInt64(tag))
    }

    /// Reads an enum field. Unknown values are accepted, because proto3 enums are open.
    @inlinable
    public mutating func readEnum(_ tag: WireTag) throws(WireError) -> Int32 {
        Int32(truncatingIfNeeded: try readUInt64(tag))
    }

    /// The value of a bool field: anything but zero is true.
    @inlinable
    public mutating func readBool(_ tag: WireTag) throws(WireError) -> Bool {
        try readUInt64(tag) != 0
    }

    /// Skips the value of an unknown field.
    @inlinable
    public mutating func skip(_ tag: WireTag) throws(WireError) {
        switch tag.wireType {
        case .varint: _ = try varint()
        case .lengthDelimited: _ = try lengthDelimitedRange()
        case .fixed64: try advance(8)
        case .fixed32: try advance(4)
        }
    }

    @inlinable
    mutating func advance(_ count: Int) throws(WireError) {
        guard count <= end - position else { throw .truncated }
        position += count
    }
}
