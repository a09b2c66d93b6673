import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletReplica
import MartletServiceProcess

/// The superseded side of fencing. A fenced member keeps its data and its ports, so that it can
/// report to clients and operators why it does not serve. Used on its loop only.
final class FenceReceiver {
    private let clusterID: UInt64
    private let directory: String
    private let replica: ReplicaLoop
    private let peers: PeerNetwork
    private let logger: Logger
    private var isFenced: Bool = false
    private var isSaved: Bool = false

    init(
        clusterID: UInt64, directory: String, replica: ReplicaLoop, peers: PeerNetwork,
        logger: Logger
    ) {
        self.clusterID = clusterID
        self.directory = directory
        self.replica = replica
        self.peers = peers
        self.logger = logger
    }

    /// Applies the fence stored in the data directory, before the member starts.
    func resume(_ fence: Fence) {
        isSaved = true
        enforce(fence)
    }

    func respond(to fence: Fence) -> FenceResponse {
        guard fence.clusterID == clusterID else { return .otherCluster(clusterID) }
        enforce(fence)
        if !isSaved {
            var disk = PosixDisk(directory: directory)
            defer { disk.closeAll() }
            do throws(LogError) {
                try fence.save(to: &disk)
                isSaved = true
            } catch {
                logger.error("cannot save the fence, so it would not survive a restart: \(error)")
                return .notSaved
            }
        }
        return .fenced(members: replica.status.members.map(FencingPlan.Target.init))
    }

    private func enforce(_ fence: Fence) {
        guard !isFenced else { return }
        isFenced = true
        peers.isolate(reason: fence.notice)
        replica.submit(.fenced(notice: fence.notice))
        logger.critical("\(fence.notice)", metadata: ["directory": "\(directory)"])
        ServiceManager.notify("STATUS=\(fence.notice)")
    }
}
