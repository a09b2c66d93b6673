import KVClient
import MartletReplica

extension Diagnosis {
    static let restoreRemedy = Remedy(
        "kvctl snapshot restore --help",
        if: "if a majority of the disks is lost; writes missing from the source are lost too")

    /// Whether all members wait for each other after a restore. They merge once they are in contact,
    /// so none must be chosen.
    var isRestoreWaiting: Bool {
        (responding.map(\.response) + cluster.relatedClusters.flatMap(\.responders).map(\.response))
            .allSatisfy {
                $0.status.restoreNotices.contains { $0.contains(RestoreGate.waitingForMajority) }
            }
    }

    /// Conflicts between restored members, and restores that wait for a majority. The members
    /// supply the cause and remedy.
    var restore: [Finding] {
        responding.flatMap { member, response in
            response.status.restoreNotices.map {
                Finding(check: .quorum, verdict: .wrong, member: member.name, text: $0)
            }
        }
    }
}
