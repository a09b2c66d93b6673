/// The versions that this program reports besides its own release.
enum Version {
    /// The version of the etcd API that is served. Clients use it to detect features.
    static let etcdAPI = "3.6.0"
}
