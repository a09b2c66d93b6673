import EtcdWire
import MartletClientCommand
import MartletSettings

/// Users with an empty password.
extension Diagnosis {
    var users: [Finding] {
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
