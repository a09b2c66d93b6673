// Integers in Martlet's disk and peer formats: little-endian, without padding.

extension UnsafeRawBufferPointer {
    /// Loads the integer at `offset`, which must be entirely within the buffer.
    @inlinable @inline(__always)
    package func integer<Value: FixedWidthInteger>(
        _ type: Value.Type = Value.self, at offset: Int
    ) -> Value {
        // An integer has no invalid bit pattern.
        Value(littleEndian: loadUnaligned(fromByteOffset: offset, as: Value.self))
    }
}

extension UnsafeMutableRawBufferPointer {
    /// Stores an integer at `offset`, which must be entirely within the buffer.
    @inlinable @inline(__always)
    package func store(littleEndian value: some FixedWidthInteger, at offset: Int) {
        storeBytes(of: value.littleEndian, toByteOffset: offset, as: type(of: value))
    }
}

extension [UInt8] {
    /// Loads the integer at `offset`.
    @inlinable
    package func integer<Value: FixedWidthInteger>(
        _ type: Value.Type = Value.self, at offset: Int
    ) -> Value {
        precondition(offset >= 0 && offset + MemoryLayout<Value>.size <= count)
        return withUnsafeBytes { $0.integer(at: offset) }
    }

    /// Overwrites the bytes at `offset` with an integer.
    @inlinable
    package mutating func store(littleEndian value: some FixedWidthInteger, at offset: Int) {
        precondition(offset >= 0 && offset + MemoryLayout.size(ofValue: value) <= count)
        withUnsafeMutableBytes { $0.store(littleEndian: value, at: offset) }
    }

    /// Appends an integer.
    @inlinable @inline(__always)
    package mutating func append(littleEndian value: some FixedWidthInteger) {
        Swift.withUnsafeBytes(of: value.littleEndian) { append(contentsOf: $0) }
    }

    /// Appends bytes with a 32-bit length prefix, as `ByteReader.lengthPrefixed` reads them.
    @inlinable
    package mutating func append(lengthPrefixed bytes: some Collection<UInt8>) {
        append(littleEndian: UInt32(bytes.count))
        append(contentsOf: bytes)
    }
}
