import CMartletRelease

/// The identity of this build, which all programs share.
package enum Release {
    /// The release number. Releases before 0.4.0 all report 0.1.0.
    package static let version: String = "0.11.0"

    /// The abbreviated commit, with `-dirty` for a modified checkout. Only the build scripts set
    /// it.
    package static let commit: String? = {
        let commit = String(cString: martlet_commit())
        return commit.isEmpty ? nil : commit
    }()
}
