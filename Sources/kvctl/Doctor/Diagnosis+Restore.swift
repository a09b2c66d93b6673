import KVClient

extension Diagnosis {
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
