import ByteCoding

/// What all members go by, whatever each of them was started with: part of the replicated state.
///
/// As the body of a `clusterVersion` entry, little-endian: version u32, quota u64.
public struct ClusterRules: Equatable, Sendable {
    /// The version of clusters whose members are all of commit `00d0c9c` or may be.
    public static let firstVersion: UInt32 = 1
    /// The first version with the envelope that has a time, and with these rules themselves.
    public static let versionWithRules: UInt32 = 2
    /// The first version with users and roles.
    public static let versionWithUsers: UInt32 = 3
    /// The first version that remembers changes and has last wills and rules for values.
    public static let versionWithMemory: UInt32 = 4
    /// The first version in which apply checks the permissions of rollouts and of leases with a last
    /// will (`Store+IndirectPermissions`).
    public static let versionWithIndirectPermissions: UInt32 = 5
    /// The first version with history purges, validation rules for one key, and the rule types and
    /// JSON Schema drafts that release `71f2882` cannot read.
    public static let versionWithPurgeAndDocumentRules: UInt32 = 6
    /// The first version in which disabling authentication invalidates all tokens.
    public static let versionWithTokenRevocation: UInt32 = 7
    /// The newest one that this program follows.
    public static let newestVersion = versionWithTokenRevocation

    /// Which kinds of entries and which rules are in force. It only rises.
    public var version: UInt32
    /// Logical bytes from which on puts and grants are refused. In version 1 each member goes by
    /// what it was started with.
    public var quotaBytes: UInt64

    /// Rules of these parts.
    public init(version: UInt32, quotaBytes: UInt64) {
        self.version = version
        self.quotaBytes = quotaBytes
    }

    /// The entry body.
    public func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: version)
        bytes.append(littleEndian: quotaBytes)
        return bytes
    }

    /// The rules in an entry body, nil if the bytes are none.
    public static func decode(_ body: ArraySlice<UInt8>) -> ClusterRules? {
        try? body.parsed { reader throws(MalformedBytes) in
            ClusterRules(version: try reader.integer(), quotaBytes: try reader.integer())
        }
    }
}
