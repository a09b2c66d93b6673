import KVClient
import KVDiscovery
import Testing

@testable import MartletAgentCore

@Suite("The agent's view after a restore")
struct RestoreDetectionTests {
    @Test(
        "a different cluster ID is treated as a restore, whatever the revision",
        arguments: [(UInt64?(8), true), (7, false), (nil, false)])
    func otherCluster(cluster: UInt64?, isRestore: Bool) {
        var known = KnownInstances(keys: InstanceKeys())
        known.load(cached: [], revision: 100, of: 7)
        _ = known.update(with: .state([], revision: 101), of: cluster)
        #expect(known.isRecovering == isRestore)
    }
}
