/// A string hash that is stable across processes and machines.
package enum StableHash {
    /// FNV-1a, followed by a mixing step.
    package static func of(_ texts: String...) -> UInt64 {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for text in texts {
            for byte in text.utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
            // Separate the strings with a byte that cannot occur in UTF-8.
            hash = (hash ^ 0xff) &* 0x100_0000_01b3
        }
        return mix(hash)
    }

    /// Spreads adjacent numbers over the whole range (SplitMix64, by Sebastiano Vigna).
    package static func mix(_ number: UInt64) -> UInt64 {
        var mixed = number
        mixed = (mixed ^ mixed >> 30) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ mixed >> 27) &* 0x94d0_49bb_1331_11eb
        return mixed ^ mixed >> 31
    }
}
