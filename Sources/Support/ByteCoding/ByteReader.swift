/// The error for truncated or inconsistent binary data.
@usableFromInline package struct MalformedBytes: Error {
    @usableFromInline package let reason: String

    /// The default reason is truncation.
    @usableFromInline package init(_ reason: String = "a field is truncated") {
        self.reason = reason
    }
}

/// Reads fields sequentially from a borrowed buffer.
@usableFromInline package struct ByteReader {
    @usableFromInline let bytes: UnsafeRawBufferPointer
    @usableFromInline var offset = 0

    /// Starts at the first byte. The buffer must outlive the reader.
    @inlinable package init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    /// The number of unread bytes.
    @inlinable package var remaining: Int { bytes.count - offset }

    /// Reads a little-endian integer.
    @inlinable @inline(__always)
    package mutating func integer<Value: FixedWidthInteger>(
        _ type: Value.Type = Value.self
    ) throws(MalformedBytes) -> Value {
        guard remaining >= MemoryLayout<Value>.size else { throw MalformedBytes() }
        defer { offset += MemoryLayout<Value>.size }
        return bytes.integer(at: offset)
    }

    /// Reads `count` bytes, which are valid as long as the buffer.
    @inlinable @inline(__always)
    package mutating func bytes(_ count: Int) throws(MalformedBytes) -> UnsafeRawBufferPointer {
        guard count >= 0, remaining >= count else { throw MalformedBytes() }
        defer { offset += count }
        return UnsafeRawBufferPointer(rebasing: bytes[offset..<(offset + count)])
    }

    /// Reads bytes with a 32-bit length prefix, which are valid as long as the buffer.
    @inlinable
    package mutating func lengthPrefixed() throws(MalformedBytes) -> UnsafeRawBufferPointer {
        try bytes(Int(try integer(UInt32.self)))
    }

    /// Reads a UTF-8 string with a 32-bit length prefix.
    package mutating func string() throws(MalformedBytes) -> String {
        guard let text = String(validating: try lengthPrefixed(), as: UTF8.self) else {
            throw MalformedBytes("a string is not valid UTF-8")
        }
        return text
    }

    /// Reads a 32-bit count of elements that take at least `elementBytes` each. It is checked
    /// against the remaining bytes, so that a corrupt count cannot cause a huge allocation.
    @inlinable
    package mutating func count(elementBytes: Int) throws(MalformedBytes) -> Int {
        let count = Int(try integer(UInt32.self))
        guard count <= remaining / elementBytes else { throw MalformedBytes() }
        return count
    }

    /// Reads a list with a 32-bit count, whose elements take at least `elementBytes` each.
    @inlinable
    package mutating func list<Element>(
        elementBytes: Int, _ read: (inout ByteReader) throws(MalformedBytes) -> Element
    ) throws(MalformedBytes) -> [Element] {
        let count = try count(elementBytes: elementBytes)
        var elements: [Element] = []
        elements.reserveCapacity(count)
        for _ in 0..<count { elements.append(try read(&self)) }
        return elements
    }
}

extension ArraySlice<UInt8> {
    /// Returns the result of `parse`, which must consume all bytes.
    @inlinable
    package func parsed<Result>(
        _ parse: (inout ByteReader) throws(MalformedBytes) -> Result
    ) throws(MalformedBytes) -> Result {
        try withUnsafeBufferPointer { (bytes) throws(MalformedBytes) in
            var reader = ByteReader(UnsafeRawBufferPointer(bytes))
            let result = try parse(&reader)
            guard reader.remaining == 0 else {
                throw MalformedBytes("there are unexpected trailing bytes")
            }
            return result
        }
    }
}
