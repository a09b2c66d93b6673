import CMartletRelease

/// The identity of this build, which all programs share.
package enum Release {
    /// The release number.
    package static let version: String = "0.12.0"
    /// The oldest release whose members can serve beside this one.
    package static let oldestPeer: String = "0.11.0"
    /// The remedy for a member of an even older one.
    package static let upgradePath: String =
        "upgrade through \(oldestPeer), or stop all members and upgrade them together"

    /// The abbreviated commit, with `-dirty` for a modified checkout. Only the build scripts set
    /// it.
    package static let commit: String? = {
        let commit = String(cString: martlet_commit())
        return commit.isEmpty ? nil : commit
    }()
}
