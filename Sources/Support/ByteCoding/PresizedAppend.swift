extension [UInt8] {
    /// Appends exactly `byteCount` bytes with a single capacity check. `fill` writes them to the
    /// start of its buffer and returns their number.
    @inlinable @inline(__always)
    package mutating func append(
        byteCount: Int, filledBy fill: (UnsafeMutableRawBufferPointer) -> Int
    ) {
        // `Array(unsafeUninitializedCapacity:)` would look up its type metadata on every call,
        // which costs 350 instructions.
        append(addingCapacity: byteCount) { span in
            span.withUnsafeMutableBufferPointer { buffer, count in
                count = fill(UnsafeMutableRawBufferPointer(buffer))
                precondition(count == byteCount, "the bytes written must match the measured size")
            }
        }
    }
}
