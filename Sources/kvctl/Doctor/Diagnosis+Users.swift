import EtcdWire
import MartletClientCommand
import MartletSettings

/// Authentication that is off, members that reject each other's tokens, empty passwords and failing logins.
extension Diagnosis {
    var users: [Finding] {
        let problems: [Finding] = differingTokenKeys + emptyPasswords + openAccess + failingLogins
        guard problems.isEmpty else { return problems }
        let unknown: String
        switch cluster.access {
        case nil: unknown = "no member says whether authentication is on"
        case .open: return [ok(.users, "there are no users, so every client has full access")]
        case .authenticated:
            guard responding.allSatisfy({ $0.response.report.emptyPasswordUsers == nil }) else {
                return [ok(.users, "authentication is on, and no user has an empty password")]
            }
            unknown = """
                authentication is on; empty passwords are reported only to root, once a member has \
                checked all users
                """
        }
        return [Finding(check: .users, verdict: .unknown, text: unknown)]
    }

    private var openAccess: [Finding] {
        guard case .open(let userCount, let hasPassword) = cluster.access,
            userCount > 0 || hasPassword
        else { return [] }
        let contrast: String =
            userCount > 0
            ? "the cluster has \(Words.count(userCount, "user"))"
            : "this client has a password; the cluster has no users, and may have started empty"
        let start: [Remedy] = [
            Remedy(
                "kvctl snapshot restore --help", if: "if it had users, and its keys are gone too"),
            Remedy("kvctl user add root", if: "if it is new"),
        ]
        return [
            Finding(
                check: .users, verdict: .wrong,
                text: """
                    authentication is off, so anyone can read and write all keys, although \(contrast)
                    """,
                remedies: (userCount > 0 ? [] : start) + [
                    Remedy("kvctl auth enable", if: "once all clients have their credentials")
                ])
        ]
    }

    /// Names the members whose key is not that of most. Without such a key, it names all.
    private var differingTokenKeys: [Finding] {
        let reports: [(member: MemberState, key: String)] = responding.compactMap {
            member, response in response.report.tokenKey.map { (member: member, key: $0) }
        }
        return reports.compactMap { report -> Finding? in
            let others = reports.filter { $0.key != report.key }
            guard 2 * others.count >= reports.count else { return nil }
            let keys: String = others.map { "\($0.member.name) has \($0.key)" }
                .joined(separator: ", ")
            return Finding(
                check: .users, verdict: .wrong, member: report.member.name,
                text: """
                    its JWT key or kind of token differs, so clients fail when they change members: \
                    it has \(report.key), but \(keys)
                    """,
                remedies: [
                    control(report.member).remedy(
                        .editSettings, if: "give all members the same auth-token and key files")
                ])
        }
    }

    private var failingLogins: [Finding] {
        let names: Set<String> = Set(responding.flatMap(\.response.report.failingLogins))
        guard !names.isEmpty else { return [] }
        return [
            Finding(
                check: .users, verdict: .warning,
                text: """
                    the logins of \(Words.list(names.sorted())) keep failing: a program has an old \
                    password, or somebody is guessing; the members' audit logs have the addresses
                    """)
        ]
    }

    private var emptyPasswords: [Finding] {
        let reports = responding.compactMap(\.response.report.emptyPasswordUsers)
        let names = Set(reports.joined()).sorted()
        guard !names.isEmpty else { return [] }
        return [
            Finding(
                check: .users, verdict: .wrong,
                text: "\(names.joined(separator: ", ")) can log in with an empty password",
                remedies: names.map { Remedy("kvctl user passwd \($0.shellQuoted)") })
        ]
    }
}
