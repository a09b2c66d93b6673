import CMartletCrypt
import Glibc

/// Hashes passwords with bcrypt, as etcd does. It deliberately takes tens of milliseconds, so it
/// must not run on the event loop.
enum Bcrypt {
    /// bcrypt ignores the bytes of a password beyond this length.
    static let maximumBytes = 72
    private static let saltBytes: Int32 = 16
    /// The bcrypt variant that fixes the bugs of earlier ones.
    private static let prefix = "$2b$"

    /// Returns a hash with a random salt, or nil if the library fails, which it does not for a
    /// valid password.
    static func hash(_ password: [UInt8], cost: Int) -> [UInt8]? {
        var generator = SystemRandomNumberGenerator()
        let salt = (0..<saltBytes).map { _ in CChar(truncatingIfNeeded: generator.next() as UInt8) }
        var setting = [CChar](repeating: 0, count: Int(CRYPT_GENSALT_OUTPUT_SIZE))
        let isMade =
            crypt_gensalt_rn(
                prefix, UInt(cost), salt, saltBytes, &setting, Int32(setting.count)) != nil
        return isMade ? crypt(password, setting) : nil
    }

    /// Returns whether the password matches the hash.
    static func matches(_ password: [UInt8], _ hash: [UInt8]) -> Bool {
        // etcd's Go library writes `$2a$` but implements what others call `$2b$`. The C library's
        // `$2a$` differs for some non-ASCII passwords.
        guard hash.count > 4, hash.starts(with: "$2".utf8), hash[3] == UInt8(ascii: "$") else {
            return false
        }
        let setting = Array(prefix.utf8) + hash[4...]
        guard let found = crypt(password, setting.map(CChar.init(truncatingIfNeeded:)) + [0]) else {
            return false
        }
        return Secrets.areEqual(found[4...], hash[4...])
    }

    private static func crypt(_ password: [UInt8], _ setting: [CChar]) -> [UInt8]? {
        // A NUL byte would truncate the password, so different passwords could match.
        guard !password.contains(0) else { return nil }
        let data = UnsafeMutableRawPointer.allocate(
            byteCount: MemoryLayout<crypt_data>.size, alignment: 16)
        var phrase = password.map(CChar.init(truncatingIfNeeded:)) + [0]
        defer {
            // Wipe the password from memory before freeing it.
            explicit_bzero(data, MemoryLayout<crypt_data>.size)
            phrase.withUnsafeMutableBytes { explicit_bzero($0.baseAddress!, $0.count) }
            data.deallocate()
        }
        memset(data, 0, MemoryLayout<crypt_data>.size)
        guard let text = crypt_rn(phrase, setting, data, Int32(MemoryLayout<crypt_data>.size))
        else {
            return nil
        }
        return Array(UnsafeBufferPointer(start: text, count: strlen(text))).map(
            UInt8.init(truncatingIfNeeded:))
    }
}

/// Constant-time comparison of secrets.
enum Secrets {
    static func areEqual(_ left: ArraySlice<UInt8>, _ right: ArraySlice<UInt8>) -> Bool {
        guard left.count == right.count else { return false }
        return zip(left, right).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) } == 0
    }
}
