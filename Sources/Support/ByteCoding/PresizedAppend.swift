extension [UInt8] {
    /// Appends exactly `byteCount` bytes with a single capacity check. `fill` writes them to the
    /// start of its buffer and returns their number.
    @inlinable @inline(__always)
    package mutating func append(
        byteCount: Int, filledBy fill: (UnsafeMutableRawBufferPointer) -> Int
    ) {
        // `Array(unsafeUninitializedCapacity:)` would look up its type metadata on every call,
        // which costs 350 instructions.
        #if compiler(>=6.3)
            append(addingCapacity: byteCount) { span in
                span.withUnsafeMutableBufferPointer { buffer, count in
                    count = fill(UnsafeMutableRawBufferPointer(buffer))
                    precondition(count == byteCount, "the bytes written must match the size")
                }
            }
        #else
            // Earlier arrays do not lend their spare capacity, so each byte is written twice.
            let start = count
            append(contentsOf: repeatElement(0, count: byteCount))
            let written = withUnsafeMutableBytes { fill(.init(rebasing: $0[start...])) }
            precondition(written == byteCount, "the bytes written must match the size")
        #endif
    }
}
