import FoundationEssentials
import Glibc
import MartletSettings

extension ContiguousBytes {
    /// The store's order of keys. `lexicographicallyPrecedes` is ten times slower for `Data`.
    package func precedes(_ other: Self) -> Bool {
        withUnsafeBytes { left in
            other.withUnsafeBytes { right in
                guard let first = left.baseAddress, let second = right.baseAddress else {
                    return left.count < right.count
                }
                let order: Int32 = memcmp(first, second, min(left.count, right.count))
                return order == 0 ? left.count < right.count : order < 0
            }
        }
    }
}

extension Collection<UInt8> {
    /// A key or a prefix as one word of a message or a command.
    package var quoted: String { String(rawBytes: Array(self)).shellQuoted }
}
