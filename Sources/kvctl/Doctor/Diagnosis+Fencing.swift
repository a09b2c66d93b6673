import EtcdWire
import KVClient
import MartletClientCommand
import MartletReplica
import MartletSettings

/// Two clusters that claim the same members. Only a fence shows which one the operator wants, so
/// all other advice states its condition and the writes that it discards.
extension Diagnosis {
    /// Whether a restore with `--fence` has replaced the examined cluster. Its members must then be
    /// neither started nor replaced, so the other checks have no useful advice.
    var isSuperseded: Bool {
        fencingSuccessor != nil || responding.contains { $0.response.status.fenceNotice != nil }
    }

    private var fencingSuccessor: ObservedCluster? {
        cluster.examined.flatMap { own in cluster.relatedClusters.first { $0.fences(own) } }
    }

    var superseded: [Finding] {
        let successor = fencingSuccessor ?? cluster.relatedClusters.first { !$0.isFenced }
        let doctor: [Remedy] =
            successor.map { [Remedy("kvctl doctor --endpoints \($0.url)")] } ?? []
        let cause: String =
            successor.map { "\(Self.name($0)) at \($0.url), which was restored" }
            ?? "a restored cluster"
        return responding.map { member, response in
            if let notice = response.status.fenceNotice {
                return Finding(
                    check: .fencing, verdict: .wrong, member: member.name, text: notice,
                    remedies: doctor)
            }
            return Finding(
                check: .fencing, verdict: .wrong, member: member.name,
                text: "is superseded by \(cause), but is not fenced; writes to it are stranded",
                remedies: [Self.retirement(control(member))] + doctor)
        }
    }

    /// The fenced members among endpoints at which no login works. The others must not be started,
    /// because they could serve beside the restored cluster.
    var fencedEndpoints: [Finding] {
        cluster.strayEndpoints.filter { $0.obstacle == .fence }.map { port in
            let control = MemberControl(host: (try? ServerAddress(port.url))?.host)
            return Finding(
                check: .fencing, verdict: .wrong, text: "\(port.url): \(port.cause)",
                remedies: Self.remedies(for: .fence, control))
        }
    }

    /// Clusters beside the examined one that no fence separates from it. While there is one,
    /// starting or replacing members could destroy the data of either.
    var splits: [Finding] {
        guard let own = cluster.examined else { return [] }
        return cluster.relatedClusters.filter { !$0.isFenced && !own.fences($0) }
            .map { Self.split(own, $0) }
    }

    private static func split(_ own: ObservedCluster, _ other: ObservedCluster) -> Finding {
        let isOwnFirst: Bool = ObservedCluster.preferred(of: [own, other])?.id == own.id
        let (first, second) = isOwnFirst ? (own, other) : (other, own)
        let hasWinner: Bool = first.hasQuorum && !second.hasQuorum
        let verdict: String =
            hasWinner
            ? "keep \(name(first)), which has a quorum, unless it was meant to be replaced"
            : "neither a quorum nor a fence decides between them, so choose one"
        return Finding(
            check: .fencing, verdict: .wrong,
            text: """
                two clusters claim the same members, and each may have writes that the other \
                lacks: \(summary(first)); \(summary(second)); \(verdict)
                """,
            remedies: [first, second].map(backup) + stop(second, if: "to keep \(name(first))")
                + stop(
                    first,
                    if: hasWinner
                        ? "only if \(name(second)) was restored to replace it"
                        : "to keep \(name(second)) instead"))
    }

    /// Fenced clusters whose members still run where the examined one expects its own.
    var fencedSources: [Finding] {
        cluster.relatedClusters.filter(\.isFenced).map { old in
            Finding(
                check: .fencing, verdict: .wrong,
                text: "\(Self.name(old)) at \(old.url) is fenced, but its members still run",
                remedies: [Self.backup(of: old)]
                    + Self.stop(old, if: "to replace it with the restored cluster"))
        }
    }

    private static func backup(of cluster: ObservedCluster) -> Remedy {
        Remedy(
            """
            kvctl snapshot save \(String(cluster.id, radix: 16)).snap --allow-fenced --endpoints \
            \(cluster.url)
            """, if: "first, to keep the writes of \(name(cluster))")
    }

    private static func stop(_ loser: ObservedCluster, if condition: String) -> [Remedy] {
        loser.machines.map { host, names in
            MemberControl(
                host: host, name: names.count == 1 ? names[0] : nil,
                report: commonReport(of: loser.responders.map(\.response))
            ).remedy(
                .retire,
                if: """
                    \(condition); clients lose every write that only \(name(loser)) has acknowledged. \
                    This stops \(names.joined(separator: ", ")); to rejoin, move the data directory away \
                    and start it with initial-cluster-state: existing. Restart clients that keep failing
                    """)
        }
    }

    private static func name(_ cluster: ObservedCluster) -> String {
        "cluster \(String(cluster.id, radix: 16))"
    }

    private static func summary(_ cluster: ObservedCluster) -> String {
        """
        \(name(cluster)) at \(cluster.url) \(cluster.isServing ? "serves" : "rejects requests") \
        with \(cluster.respondingVoterCount) of \(cluster.voterCount) voters
        """
    }

    /// The members of the source cluster that a restored cluster has not fenced yet.
    var fencing: [Finding] {
        var seen: Set<String> = []
        return responding.flatMap { member, response in
            response.report.unfencedMembers.filter { seen.insert($0.peerURL).inserted }.map {
                unconfirmedFence(of: $0, by: member, directory: response.report.dataDirectory)
            }
        }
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
                Self.retirement(MemberControl(host: (try? ServerAddress(old.peerURL))?.host)),
                Remedy(
                    "sudo rm \(plan)", on: sender.host,
                    if: "if all unconfirmed members are permanently gone"),
                control(sender).remedy(.restart, if: "after removing that file"),
            ])
    }

    private static func retirement(_ control: MemberControl) -> Remedy {
        control.remedy(
            .retire,
            if: """
                to replace the source with the restored cluster; clients lose the writes that the \
                source acknowledged after the restored state
                """)
    }
}
