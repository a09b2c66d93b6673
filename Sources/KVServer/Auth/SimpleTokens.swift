import Crypto
import KVCore
import MartletByteCoding
import MartletRaftCore
import MartletServiceProcess

/// Issues and verifies authentication tokens.
protocol TokenProvider {
    /// Issues a token for a user who logged in at this auth revision. Returns nil if this member
    /// cannot sign tokens.
    func token(for name: [UInt8], authRevision: UInt64, by auth: AuthState) -> String?
    /// Returns the token's principal and its expiry in milliseconds since 1970, or nil if the token
    /// is invalid.
    func verify(_ token: String, by auth: AuthState) -> (principal: Principal, end: UInt64)?
    /// Whether each use of a token extends its lifetime.
    var isExtendedByUse: Bool { get }
}

/// Tokens signed with a secret in the replicated state, so that every member can verify them. They
/// survive restarts, and work on members that were down when they were issued.
///
/// Layout, little-endian and in base64: format u8 (1), issue time u64 in milliseconds since 1970,
/// `Principal.authRevision` u64, the user name, and an HMAC-SHA256 over all of it.
struct SimpleTokens: TokenProvider {
    private static let format: UInt8 = 1
    private static let headBytes = 17
    private static let macBytes = SHA256.byteCount

    let ttlMilliseconds: UInt64
    let isExtendedByUse = true

    func token(for name: [UInt8], authRevision: UInt64, by auth: AuthState) -> String? {
        guard !auth.tokenSecret.isEmpty else { return nil }
        var bytes: [UInt8] = [Self.format]
        bytes.append(littleEndian: WallClock.now / 1_000)
        bytes.append(littleEndian: authRevision)
        bytes += name
        let key = SymmetricKey(data: auth.tokenSecret)
        bytes += HMAC<SHA256>.authenticationCode(for: bytes, using: key)
        return Base64.encodeURLSafe(bytes)
    }

    func verify(_ token: String, by auth: AuthState) -> (principal: Principal, end: UInt64)? {
        guard !auth.tokenSecret.isEmpty, let bytes = Base64.decode(Array(token.utf8)),
            bytes.count > Self.headBytes + Self.macBytes, bytes[0] == Self.format
        else { return nil }
        let content = bytes.dropLast(Self.macBytes)
        // This comparison takes constant time.
        guard
            HMAC<SHA256>.isValidAuthenticationCode(
                bytes.suffix(Self.macBytes), authenticating: content,
                using: SymmetricKey(data: auth.tokenSecret))
        else { return nil }
        let principal = Principal(
            name: [UInt8](content[Self.headBytes...]), authRevision: bytes.integer(at: 9))
        return (principal, bytes.integer(UInt64.self, at: 1) &+ ttlMilliseconds)
    }
}
