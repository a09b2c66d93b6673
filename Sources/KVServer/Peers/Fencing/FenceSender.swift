import EtcdWire
import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletReplica
import NIOCore

/// The restored side of fencing. It notifies the source cluster's members that they are superseded,
/// and retries until each has confirmed.
///
/// `@unchecked Sendable`: used on its loop only.
final class FenceSender: @unchecked Sendable {
    /// The retry delay. It is short because a restarted member of the source cluster serves clients
    /// until the fence reaches it.
    private static let retryDelay: TimeAmount = .milliseconds(250)

    private var plan: FencingPlan
    private let fence: Fence
    private let directory: String
    private let dialer: PeerDialer
    private let logger: Logger
    /// The last failure of each unconfirmed target, by its position in the plan.
    private var reasons: [Int: String] = [:]
    private var isClosed: Bool = false

    init(
        _ plan: FencingPlan, clusterID: UInt64, directory: String, dialer: PeerDialer,
        logger: Logger
    ) {
        self.plan = plan
        fence = Fence(clusterID: plan.sourceClusterID, successorClusterID: clusterID)
        self.directory = directory
        self.dialer = dialer
        self.logger = logger
    }

    var unconfirmed: [MemberDetails.UnfencedMember] {
        plan.targets.enumerated().filter { !$1.isSettled }.map { index, target in
            MemberDetails.UnfencedMember(
                name: target.name, peerURL: target.peerURLs.first ?? "",
                reason: reasons[index] ?? "it has not responded yet")
        }
    }

    func start() {
        for index in plan.targets.indices { send(to: index, attempt: 0) }
    }

    func close() { isClosed = true }

    private func send(to index: Int, attempt: Int) {
        let endpoints: [Endpoint] = Endpoint.all(plan.targets[index].peerURLs)
        guard !isClosed, !plan.targets[index].isSettled, !endpoints.isEmpty else { return }
        dialer.exchange(fence.encoded(), with: endpoints[attempt % endpoints.count])
            .whenSuccess { [self] result in
                guard !isClosed else { return }
                handle(result, from: index)
                dialer.loop.scheduleTask(in: Self.retryDelay) {
                    self.send(to: index, attempt: attempt + 1)
                }
            }
    }

    private func handle(_ result: PeerDialer.Exchange, from index: Int) {
        switch result {
        case .unreachable: fail(index, "it is unreachable")
        case .certificateRejected(let reason): fail(index, reason)
        case .closed:
            fail(
                index,
                "it closes the connection: its release is too old for fencing, or it rejects this "
                    + "member's certificate")
        case .response(let frame):
            switch FenceResponse(frame) {
            case .fenced(let members): settle(index, "it is fenced", adding: members)
            case .otherCluster(fence.successorClusterID):
                settle(index, "its address now belongs to this cluster", adding: [])
            case .otherCluster(let id):
                fail(index, "cluster \(String(id, radix: 16)) responds at its address")
            case .notSaved: fail(index, "it is fenced, but cannot save the fence; check its disk")
            case nil: fail(index, "another program responds at its address")
            }
        }
    }

    private func fail(_ index: Int, _ reason: String) {
        guard reasons.updateValue(reason, forKey: index) != reason else { return }
        logger.warning(
            "a member of the source cluster has not confirmed the fence; retrying: \(reason)",
            metadata: ["member": "\(plan.targets[index].name)"])
    }

    private func settle(_ index: Int, _ outcome: String, adding members: [FencingPlan.Target]) {
        var next: FencingPlan = plan
        next.targets[index].isSettled = true
        next.add(members)
        var disk = PosixDisk(directory: directory)
        defer { disk.closeAll() }
        do throws(LogError) {
            try next.save(to: &disk)
        } catch {
            return fail(index, "\(outcome), but this member cannot save the fencing plan: \(error)")
        }
        let added: Range<Int> = plan.targets.count..<next.targets.count
        plan = next
        logger.notice(
            "a member of the source cluster can no longer serve: \(outcome)",
            metadata: ["member": "\(plan.targets[index].name)"])
        for index in added { send(to: index, attempt: 0) }
    }
}
