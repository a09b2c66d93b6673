import MartletRaftCore

/// Checks that a term has at most one leader, and that no member follows any other member in that
/// term (thesis 3.4).
struct ElectionSafety {
    private var leaders: [Term: MemberID] = [:]

    mutating func observe(_ member: borrowing some MemberView & ~Copyable) throws(Violation) {
        guard let leader = member.leader else { return }
        Check.electionSafety.decided()
        let term = member.term
        let id = member.id
        guard member.isLeader else {
            guard leaders[term] == leader else {
                throw Violation(
                    "ElectionSafety",
                    "\(id) follows \(leader), which is not the leader of term \(term)")
            }
            return
        }
        if let other = leaders[term] {
            guard other == id else {
                throw Violation("ElectionSafety", "both \(other) and \(id) lead in term \(term)")
            }
        } else {
            leaders[term] = id
        }
    }
}
