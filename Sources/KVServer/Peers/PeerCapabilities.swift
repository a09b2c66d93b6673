import KVCore
import MartletReplica

/// The bits with which a hello and its response tell the sender's age. Each release adds one.
struct PeerCapabilities: Equatable, Sendable {
    /// Peers check single bits, so all of the lower ones stay set.
    var bits: UInt32 = (1 << 13) - 1

    /// The highest cluster version that the sender supports; 0 for any below the minimum.
    var clusterVersion: UInt32 {
        bits & (1 << 11) == 0 ? 0 : ClusterVersionRecord.versionWithChangeIdentity
    }
}

extension PeerCapabilities {
    init(of profile: PeerProfile) {
        self.init()
        if profile.clusterVersion < clusterVersion { bits = 0 }
    }
}
