import MartletRaftCore

/// Checks that a member keeps the entries it has acknowledged until the term ends, because a leader
/// never removes an entry (thesis 3.5, leader append-only).
struct AcknowledgementRetention {
    private struct Promise {
        var term: Term
        var index: LogIndex
    }
    private var promises: [MemberID: Promise] = [:]

    mutating func observe(_ message: Message) {
        guard case .appendResponse(let response) = message.body,
            case .matched(let index) = response.outcome
        else { return }
        let before = promises[message.from]
        if let before, before.term > message.term { return }
        let floor = before?.term == message.term ? before?.index ?? 0 : 0
        promises[message.from] = Promise(term: message.term, index: max(index, floor))
    }

    func observe(_ member: borrowing some MemberView & ~Copyable) throws(Violation) {
        guard let promise = promises[member.id], promise.term == member.term else { return }
        Check.acknowledgementRetention.decided()
        guard member.lastIndex >= promise.index else {
            throw Violation(
                "AcknowledgementRetention",
                """
                \(member.id) acknowledged \(promise.index) in term \(promise.term), but its log now \
                ends at \(member.lastIndex)
                """)
        }
    }
}
