import CMartletCRC32C

/// CRC-32C (Castagnoli), computed eight bytes at a time with the CPU instruction if available, and
/// with lookup tables otherwise.
///
/// A three-member cluster checksums each put seven times (log batches and peer frames). For 256
/// bytes, each takes 1,430 instructions with tables and 140 with the CPU instruction (`valgrind
/// --tool=callgrind`).
public enum CRC32C {
    static let isInHardware: Bool = martlet_crc32c_prepare()

    private static let tables: [UInt32] = {
        var tables = [UInt32](repeating: 0, count: 8 * 256)
        for byte in 0..<256 {
            var crc = UInt32(byte)
            for _ in 0..<8 { crc = crc & 1 == 1 ? crc >> 1 ^ 0x82F6_3B78 : crc >> 1 }
            tables[byte] = crc
        }
        for slice in 1..<8 {
            for byte in 0..<256 {
                let previous = tables[(slice - 1) * 256 + byte]
                tables[slice * 256 + byte] = previous >> 8 ^ tables[Int(previous & 0xFF)]
            }
        }
        return tables
    }()

    /// Extends a checksum (zero for none) over more bytes.
    public static func extend(_ checksum: UInt32, over bytes: UnsafeRawBufferPointer) -> UInt32 {
        guard isInHardware else { return extendByTables(checksum, over: bytes) }
        return martlet_crc32c_extend(checksum, bytes.baseAddress, bytes.count)
    }

    /// The fallback of `extend` for a CPU without the instruction.
    static func extendByTables(
        _ checksum: UInt32, over bytes: UnsafeRawBufferPointer
    ) -> UInt32 {
        // Both pointers are used inside the closures only, within the bounds checked here.
        tables.withUnsafeBufferPointer { table in
            var crc = ~checksum
            var offset = 0
            while bytes.count - offset >= 8 {
                let word = bytes.integer(UInt64.self, at: offset)
                let low = UInt32(truncatingIfNeeded: word) ^ crc
                let high = UInt32(truncatingIfNeeded: word >> 32)
                crc =
                    table[7 * 256 + Int(low & 0xFF)] ^ table[6 * 256 + Int(low >> 8 & 0xFF)]
                    ^ table[5 * 256 + Int(low >> 16 & 0xFF)] ^ table[4 * 256 + Int(low >> 24)]
                crc ^=
                    table[3 * 256 + Int(high & 0xFF)] ^ table[2 * 256 + Int(high >> 8 & 0xFF)]
                    ^ table[1 * 256 + Int(high >> 16 & 0xFF)] ^ table[Int(high >> 24)]
                offset += 8
            }
            while offset < bytes.count {
                crc = crc >> 8 ^ table[Int((crc ^ UInt32(bytes[offset])) & 0xFF)]
                offset += 1
            }
            return ~crc
        }
    }

    /// The checksum of some bytes, extending `seed`.
    public static func checksum(_ bytes: some Sequence<UInt8>, seed: UInt32 = 0) -> UInt32 {
        if let whole = bytes.withContiguousStorageIfAvailable({
            extend(seed, over: UnsafeRawBufferPointer($0))
        }) {
            return whole
        }
        return [UInt8](bytes).withUnsafeBytes { extend(seed, over: $0) }
    }
}
