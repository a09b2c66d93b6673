/// What a member reports about itself when a peer connects to it.
public struct PeerProfile: Equatable, Sendable {
    /// The highest cluster version that the member supports.
    public var clusterVersion: UInt32
    /// The member's configured quota.
    public var quotaBytes: UInt64
    /// The cluster version beyond which the member does not let the cluster go, if any.
    public var versionLimit: UInt8?

    /// Creates a profile.
    public init(clusterVersion: UInt32, quotaBytes: UInt64, versionLimit: UInt8? = nil) {
        self.clusterVersion = clusterVersion
        self.quotaBytes = quotaBytes
        self.versionLimit = versionLimit
    }
}
