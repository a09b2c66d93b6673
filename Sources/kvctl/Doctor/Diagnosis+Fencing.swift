import EtcdWire
import KVClient
import Replica
import Settings

/// A restored cluster beside what is left of its source.
extension Diagnosis {
    /// Whether the examined cluster was replaced by a restored one. Its members must then be
    /// neither started nor replaced, so the other checks have no useful advice.
    var isSuperseded: Bool { successor != nil || present.contains { $0.answer.fenceNotice != nil } }

    /// A restore raises the revision, so the cluster with the higher one is the restored one.
    private var successor: RelatedCluster? {
        let revision: Int64 = present.map(\.answer.status.header.revision).max() ?? 0
        return cluster.relatedClusters.first { $0.revision > revision }
    }

    var superseded: [Finding] {
        let doctor: [Remedy] =
            successor.map { [Remedy("kvctl doctor --endpoints \($0.url)")] } ?? []
        let cause: String =
            successor.map { "cluster \(String($0.id, radix: 16)) at \($0.url), which was restored" }
            ?? "a restored cluster"
        return present.map { member, answer in
            if let notice = answer.fenceNotice {
                return Finding(
                    check: .fencing, verdict: .wrong, member: member.name, text: notice,
                    remedies: doctor)
            }
            return Finding(
                check: .fencing, verdict: .wrong, member: member.name,
                text: "is superseded by \(cause), but is not fenced; writes to it are stranded",
                remedies: [Self.retirement(on: member.host)] + doctor)
        }
    }

    /// What a restored cluster has yet to fence, or did not fence at all.
    var fencing: [Finding] {
        var seen: Set<String> = []
        let unconfirmed: [Finding] = present.flatMap { member, answer in
            answer.report.unfencedMembers.filter { seen.insert($0.peerURL).inserted }.map {
                unconfirmedFence(of: $0, by: member, directory: answer.report.dataDirectory)
            }
        }
        let serving: [Finding] = cluster.relatedClusters.filter { !$0.isFenced }.map {
            Finding(
                check: .fencing, verdict: .wrong,
                text: """
                    the older cluster \(String($0.id, radix: 16)) still runs at \($0.url), and \
                    writes to it are stranded
                    """, remedies: [Self.retirement(on: (try? ServerAddress($0.url))?.host)])
        }
        return unconfirmed + serving
    }

    private func unconfirmedFence(
        of old: MemberDetails.UnfencedMember, by sender: MemberState, directory: String?
    ) -> Finding {
        let plan: String = "\(directory ?? "DATA-DIR")/\(FencingPlan.file)".shellQuoted
        return Finding(
            check: .fencing, verdict: .wrong,
            text: """
                \(old.name) of the source cluster, at \(old.peerURL), has not confirmed the fence: \
                \(old.reason)
                """,
            remedies: [
                Self.retirement(on: (try? ServerAddress(old.peerURL))?.host),
                Remedy(
                    "sudo rm \(plan) && \(Self.restartCommand)", on: sender.host,
                    if: "all unconfirmed members are gone for good"),
            ])
    }

    private static func retirement(on host: String?) -> Remedy {
        Remedy("sudo systemctl disable --now martlet", on: host)
    }
}

extension MemberAnswer {
    var fenceNotice: String? { status.errors.first { $0.contains(Fence.noticePrefix) } }
}
