import EtcdWire
import KVCore
import MartletRaftCore

/// The writes that wait for the minimum cluster version, which a leader proposes as soon as it is
/// elected. An earlier write would lose its author and reason, or be refused by apply.
struct VersionGatedRequests: ~Copyable {
    private struct Item {
        let request: ClientRequest
        let since: Microseconds
        let deadline: Microseconds
    }

    private var items: [Item] = []

    var count: Int { items.count }

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        guard !items.isEmpty else { return .max }
        return node.hasMinimumVersion ? node.now : items.reduce(.max) { min($0, $1.deadline) }
    }

    mutating func add(_ request: ClientRequest, _ node: borrowing NodeState) {
        items.append(
            Item(request: request, since: node.now, deadline: node.deadline(of: request).time))
    }

    mutating func cancel(_ request: RequestID) { items.removeAll { $0.request.id == request } }

    /// Fails the requests whose time is up, and returns those that can now proceed.
    mutating func takeDue(_ node: inout NodeState) -> [ClientRequest] {
        let now: Microseconds = node.now
        for item in items where item.deadline <= now {
            node.fail(
                item.request.id, .noLeader,
                detail: "the cluster has yet to start, so nothing was written; check that a "
                    + "majority of the members is running and can reach each other")
        }
        items.removeAll { $0.deadline <= now }
        guard node.hasMinimumVersion else { return [] }
        defer { items = [] }
        return items.map { item in
            var request: ClientRequest = item.request
            request.waitedMicroseconds += now - item.since
            return request
        }
    }
}

extension NodeState {
    var hasMinimumVersion: Bool { store.versionRecord.clusterVersion >= settings.minimumVersion }
}

extension ClientRequest {
    /// Whether it changes the store. Changes of the membership do not count.
    var changesStore: Bool {
        switch kind {
        case .put, .deleteRange, .compact, .leaseGrant, .leaseRevoke, .auth(.change),
            .extensionRequest(.purge):
            true
        case .txn: (try? TxnRequest(decoding: body[...]))?.isReadOnly == false
        case .alarm: ((try? AlarmRequest(decoding: body[...]))?.action ?? .get) != .get
        case .extensionRequest(let call): call.entry != nil
        case .range, .leaseKeepAlive, .leaseTimeToLive, .leaseLeases, .memberList, .hashKV,
            .barrier, .probe, .changeMembership, .member, .moveLeader, .auth:
            false
        }
    }
}
