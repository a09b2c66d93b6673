import EtcdMessages
import EtcdWire
import KVClient
import MartletChanges
import MartletSettings

/// The members that respond with one cluster ID. Revisions cannot identify the right one of two
/// clusters, because any restore raises them, even a mistaken one.
struct ObservedCluster: Sendable {
    let id: UInt64
    /// The member list of the most up-to-date member.
    var members: [Etcd.Member]
    /// One for each member that responds; never empty.
    var responders: [(endpoint: Endpoint, response: MemberResponse)]

    var url: String { responders[0].endpoint.description }
    var isFenced: Bool { responders.contains { $0.response.status.fenceNotice != nil } }
    var isServing: Bool { responders.contains { $0.response.readFailure == nil } }
    var voterCount: Int { members.count { !$0.isLearner } }

    var respondingVoterCount: Int {
        members.count { member in
            !member.isLearner
                && responders.contains { $0.response.status.header.memberID == member.id }
        }
    }

    /// A restored member serves before the other initial members have joined, so serving is not
    /// enough.
    var hasQuorum: Bool { isServing && respondingVoterCount > voterCount / 2 }

    /// The machines of the members that respond, each with the names of those members.
    var machines: [(host: String, names: [String])] {
        var found: [(host: String, names: [String])] = []
        for (endpoint, response) in responders {
            let member: MemberState? = members.first { $0.id == response.status.header.memberID }
                .map { MemberState(member: $0) }
            let host = member?.host ?? endpoint.host
            let name = member?.name ?? endpoint.description
            if let index = found.firstIndex(where: { $0.host == host }) {
                found[index].names.append(name)
            } else {
                found.append((host, [name]))
            }
        }
        return found
    }

    /// Whether this cluster was restored with `--fence`, and has yet to fence the other's members.
    func fences(_ other: ObservedCluster) -> Bool {
        let urls = Set(other.members.flatMap(\.peerUrls))
        return responders.contains {
            $0.response.report.unfencedMembers.contains { urls.contains($0.peerURL) }
        }
    }

    /// Whether both claim a peer URL, as after a restore or a second bootstrap.
    func overlaps(_ other: ObservedCluster) -> Bool {
        let isOneMachine: Bool = responders[0].endpoint.host == other.responders[0].endpoint.host
        return Set(members.flatMap(\.peerUrls)).intersection(other.members.flatMap(\.peerUrls))
            // Unrelated members on different machines have the same default.
            .contains { isOneMachine || (try? ServerAddress($0))?.host != "localhost" }
    }

    /// The cluster to report on: by fences, then by quorum, and otherwise the first.
    static func preferred(of clusters: [ObservedCluster]) -> ObservedCluster? {
        func rank(_ cluster: ObservedCluster) -> [Int] {
            let isSuperseded: Bool =
                cluster.isFenced || clusters.contains { $0.id != cluster.id && $0.fences(cluster) }
            return [!isSuperseded, cluster.hasQuorum, cluster.isServing].map { $0 ? 1 : 0 }
                + [cluster.respondingVoterCount]
        }
        return clusters.max { rank($0).lexicographicallyPrecedes(rank($1)) }
    }
}
