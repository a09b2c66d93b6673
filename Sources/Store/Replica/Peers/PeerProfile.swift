/// The features and quota that a member reports when a peer connects to it.
public struct PeerProfile: Equatable, Sendable {
    /// The features that the member supports.
    public var features: PeerFeatures
    /// The member's configured quota, or nil if it does not report one.
    public var quotaBytes: UInt64?
    /// The cluster version beyond which the member does not let the cluster go, if any.
    public var versionLimit: UInt8?

    /// Creates a profile.
    public init(features: PeerFeatures, quotaBytes: UInt64?, versionLimit: UInt8? = nil) {
        self.features = features
        self.quotaBytes = quotaBytes
        self.versionLimit = versionLimit
    }

    /// The profile of the first release (`00d0c9c`), which reports nothing.
    public static let first = PeerProfile(features: [], quotaBytes: nil)
}
