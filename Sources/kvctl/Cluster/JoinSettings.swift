import KVClient
import MartletJSONCoding

/// The settings with which an added member joins its cluster.
struct JoinSettings {
    let name: String
    let initialCluster: String
    let peerURLs: String

    init(_ response: Etcd.MemberAddResponse, name: String) {
        self.name = name
        initialCluster = response.members.flatMap { member in
            let name: String = member.id == response.member.id ? name : member.name
            return member.peerUrls.map { "\(name)=\($0)" }
        }.joined(separator: ",")
        peerURLs = response.member.peerUrls.joined(separator: ",")
    }

    /// The environment variables for joining, as etcdctl prints them.
    var variables: [String] {
        [
            "ETCD_NAME=\"\(name)\"", "ETCD_INITIAL_CLUSTER=\"\(initialCluster)\"",
            "ETCD_INITIAL_ADVERTISE_PEER_URLS=\"\(peerURLs)\"",
            "ETCD_INITIAL_CLUSTER_STATE=\"existing\"",
        ]
    }

    /// The same as YAML, of which JSON strings are a subset.
    var configurationFileAdvice: [String] {
        [
            "",
            "# A member with a configuration file ignores variables and flags. For the packaged",
            "# service, set these in /etc/martlet/martlet.yaml, along with its listen URLs:",
            "name: \(JSON.string(name).text)",
            "initial-cluster: \(JSON.string(initialCluster).text)",
            "initial-advertise-peer-urls: \(JSON.string(peerURLs).text)",
            "initial-cluster-state: existing",
        ]
    }
}
