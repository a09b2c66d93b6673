import EtcdWire
import MartletClientCommand
import MartletSettings

/// Members that reject each other's tokens, and users with an empty password.
extension Diagnosis {
    var users: [Finding] { differingTokenKeys + emptyPasswords }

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

    private var emptyPasswords: [Finding] {
        let reports = responding.compactMap(\.response.report.emptyPasswordUsers)
        guard !reports.isEmpty else {
            let text =
                "empty passwords are reported only to root, once a member has checked all users"
            return [Finding(check: .users, verdict: .unknown, text: text)]
        }
        let names = Set(reports.joined()).sorted()
        guard !names.isEmpty else { return [ok(.users, "no user has an empty password")] }
        return [
            Finding(
                check: .users, verdict: .wrong,
                text: "\(names.joined(separator: ", ")) can log in with an empty password",
                remedies: names.map { Remedy("kvctl user passwd \($0.shellQuoted)") })
        ]
    }
}
