import Crypto
import KVCore
import MartletByteCoding
import Synchronization

/// The results of recent password checks. It holds only HMACs, whose key never leaves this process.
final class PasswordCache: Sendable {
    /// Identifies a check. It covers the stored hash, so no result outlasts a password change.
    typealias Check = HashedAuthenticationCode<SHA256>

    private static let maxCount: Int = 65_536

    private let key = SymmetricKey(size: .bits256)
    /// They are separate, so that guesses evict no right password.
    private let right: Mutex<BoundedCache<Check, Bool>> = Mutex(BoundedCache(capacity: maxCount))
    private let wrong: Mutex<BoundedCache<Check, Bool>> = Mutex(BoundedCache(capacity: maxCount))

    func check(_ password: [UInt8], of user: [UInt8], hash: [UInt8]) -> Check {
        var lengths: [UInt8] = []
        lengths.append(littleEndian: UInt64(user.count))
        lengths.append(littleEndian: UInt64(hash.count))
        return HMAC<SHA256>.authenticationCode(for: lengths + user + hash + password, using: key)
    }

    func result(of check: Check) -> Bool? {
        right.withLock { $0.value(for: check) } ?? wrong.withLock { $0.value(for: check) }
    }

    func insert(_ check: Check, isRight: Bool) {
        if isRight {
            right.withLock { $0.insert(true, for: check) }
        } else {
            wrong.withLock { $0.insert(false, for: check) }
        }
    }
}
