import Release

/// The versions that this program reports.
enum Version {
    /// Martlet's release.
    static let martlet = Release.version
    /// The version of the etcd API that is served. Clients use it to detect features.
    static let etcdAPI = "3.6.0"
}
