import EtcdWire
import MartletRelease

extension Diagnosis {
    /// The members that run an older release than others, or serve an older version of the etcd
    /// API.
    var versions: [Finding] {
        // Every member reports its API version, but etcd reports no release.
        let releases: [(MemberState, String)] = responding.compactMap { member, response in
            response.report.version.map { (member, $0) }
        }
        let served: [(MemberState, String)] = responding.map {
            ($0.state, $0.response.status.version)
        }
        let oldest: String = Release.oldestPeer
        let unsupported: [Finding] = releases.filter { Self.isOlder($0.1, oldest) }.map {
            Finding(
                check: .versions, verdict: .wrong, member: $0.name,
                text: "runs release \($1), which is not supported beside \(Release.version); "
                    + Release.upgradePath)
        }
        guard unsupported.isEmpty else { return unsupported }
        for (versions, isRelease) in [(releases, true), (served, false)] {
            guard let newest: String = versions.map(\.1).max(by: Self.isOlder) else { continue }
            let outdated: [(MemberState, String)] = versions.filter { Self.isOlder($0.1, newest) }
            guard !outdated.isEmpty else { continue }
            let package: String = isRelease ? "martlet_\(newest)_*.deb" : "martlet_*.deb"
            return outdated.map { member, version in
                Finding(
                    check: .versions, verdict: .wrong, member: member.name,
                    text: """
                        runs \(isRelease ? "release" : "API version") \(version), but other \
                        members run \(newest)\(clusterVersionSuffix)
                        """,
                    remedies: [
                        control(member).remedy(
                            .upgrade(package: package),
                            if: upgradeCondition)
                    ])
            }
        }
        let isComplete: Bool = releases.count == responding.count
        return [
            Finding(
                check: .versions, verdict: isComplete ? .ok : .unknown,
                text: builds + clusterVersionSuffix)
        ]
    }

    /// Names the common release, or each member's if they differ or some report none.
    private var builds: String {
        let releases: [String?] = responding.map(\.response.report.release)
        if Set(releases).count == 1, let common: String = releases[0] {
            return "all members run release \(common)"
        }
        return zip(responding, releases).map { member, release in
            "\(member.state.name) " + (release.map { "runs \($0)" } ?? "reports no release")
        }.joined(separator: ", ")
    }

    /// The highest reported value is the current one, because the cluster version never decreases.
    private var clusterVersion: UInt64? {
        responding.compactMap(\.response.report.clusterVersion).max()
    }

    private var clusterVersionLimit: UInt64? {
        responding.compactMap(\.response.report.clusterVersionLimit).min()
    }

    /// Mixed releases look the same during an upgrade and during its rollback.
    private var upgradeCondition: String {
        guard let version = clusterVersion, clusterVersionLimit != nil else {
            return "one member at a time"
        }
        return """
            one member at a time, with --max-cluster-version \(version); not if you are rolling back
            """
    }

    private var clusterVersionSuffix: String {
        guard let version = clusterVersion else { return "" }
        let text: String = "; the cluster version is \(version)"
        guard let limit = clusterVersionLimit else { return text }
        if limit > version {
            return """
                \(text), and --max-cluster-version lets it rise to \(limit), which prevents a \
                rollback; to hold it, set \(version)
                """
        }
        return text
            + (limit < version
                ? ", so --max-cluster-version \(limit) came too late for a rollback below \(version)"
                : ", and --max-cluster-version keeps it at or below \(limit)")
    }

    /// Compares dot-separated version numbers numerically.
    private static func isOlder(_ left: String, _ right: String) -> Bool {
        func parts(_ version: String) -> [Int] {
            version.split(separator: ".").map { Int($0) ?? 0 }
        }
        return parts(left).lexicographicallyPrecedes(parts(right))
    }
}
