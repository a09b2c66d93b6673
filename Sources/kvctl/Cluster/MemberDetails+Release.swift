import EtcdWire

extension MemberDetails {
    /// The release with its commit, if known: `0.4.0 (1a2b3c4)`.
    var release: String? {
        version.map { version in commit.map { "\(version) (\($0))" } ?? version }
    }
}
