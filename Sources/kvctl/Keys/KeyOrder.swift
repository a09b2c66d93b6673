import FoundationEssentials
import Glibc

extension ContiguousBytes {
    /// The store's order of keys. `lexicographicallyPrecedes` is ten times slower for `Data`.
    func precedes(_ other: Self) -> Bool {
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
