import MartletByteCoding

/// The data that a member needs to verify a password for a user name, which need not exist.
public struct PasswordRecord: Equatable, Sendable {
    /// Whether authentication is enabled.
    public var isAuthEnabled: Bool
    /// The auth revision at which this record was read.
    public var revision: UInt64
    /// The bcrypt hash of the password; nil if the user does not exist or has no password.
    public var hash: [UInt8]?

    /// Looks up the record for a user name.
    public init(of name: [UInt8], in state: AuthState) {
        isAuthEnabled = state.isEnabled
        revision = state.revision
        hash = state.user(name)?.passwordHash
    }

    private init(isAuthEnabled: Bool, revision: UInt64, hash: [UInt8]) {
        self.isAuthEnabled = isAuthEnabled
        self.revision = revision
        self.hash = hash.isEmpty ? nil : hash
    }

    /// Encodes the record for the response from the replica to the server.
    public func encode() -> [UInt8] {
        var bytes: [UInt8] = [isAuthEnabled ? 1 : 0]
        bytes.append(littleEndian: revision)
        bytes.append(lengthPrefixed: hash ?? [])
        return bytes
    }

    /// Decodes the output of `encode`, or returns nil if it is malformed.
    public static func decode(_ bytes: [UInt8]) -> PasswordRecord? {
        try? bytes[...].parsed { reader throws(MalformedBytes) in
            PasswordRecord(
                isAuthEnabled: try reader.integer(UInt8.self) == 1, revision: try reader.integer(),
                hash: [UInt8](try reader.lengthPrefixed()))
        }
    }
}
