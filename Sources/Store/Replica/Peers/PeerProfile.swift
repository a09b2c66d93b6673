/// The features and quota that a member reports when a peer connects to it.
public struct PeerProfile: Equatable, Sendable {
    /// The features that the member supports.
    public var abilities: PeerAbilities
    /// The member's configured quota, or nil if it does not report one.
    public var quotaBytes: UInt64?

    /// Creates a profile.
    public init(abilities: PeerAbilities, quotaBytes: UInt64?) {
        self.abilities = abilities
        self.quotaBytes = quotaBytes
    }

    /// The profile of the first release (`00d0c9c`), which reports nothing.
    public static let first = PeerProfile(abilities: [], quotaBytes: nil)
}
