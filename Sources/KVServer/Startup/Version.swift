import Release

/// What this program calls itself.
enum Version {
    /// Martlet's own version.
    static let martlet = Release.version
    /// The version of the etcd API it serves; clients decide by it what they may use.
    static let etcdAPI = "3.6.0"
}
