import MartletRaftCore

/// Checks that a leader gives a follower a read index only if a quorum was in its term after the
/// follower asked (thesis 6.4). Messages are counted when they are sent.
struct ReadQuorum {
    private struct Request: Hashable {
        var follower: MemberID
        var context: UInt64
    }
    private struct Leadership: Hashable {
        var leader: MemberID
        var term: Term
    }
    /// The number of messages so far, which serves as the time.
    private var time: Int = 0
    private var requests: [Request: Int] = [:]
    private var lastResponses: [Leadership: [MemberID: Int]] = [:]
    /// The members that confirm each read index that has yet to be checked.
    private var unchecked: [MemberID: [(requestedAt: Int, members: [MemberID])]] = [:]
    private var voters: [MemberID: (current: [MemberID], since: Int)] = [:]

    mutating func observe(_ message: Message) {
        time += 1
        switch message.body {
        case .appendResponse, .heartbeatResponse:
            lastResponses[Leadership(leader: message.to, term: message.term), default: [:]][
                message.from] = time
        case .readIndexRequest(let context):
            let request = Request(follower: message.from, context: context)
            if requests[request] == nil { requests[request] = time }
        case .readIndexResponse(let context, _?):
            let start: Int = requests[Request(follower: message.to, context: context)] ?? 0
            let responses: [MemberID: Int] =
                lastResponses[Leadership(leader: message.from, term: message.term)] ?? [:]
            unchecked[message.from, default: []].append(
                (
                    start,
                    [message.from, message.to] + responses.filter { $0.value > start }.keys.sorted()
                ))
        default: break
        }
    }

    mutating func observe(_ member: borrowing some MemberView & ~Copyable) throws(Violation) {
        let id: MemberID = member.id
        let current: [MemberID] = member.configuration.voters
        if voters[id]?.current != current { voters[id] = (current, time) }
        for read in unchecked.removeValue(forKey: id) ?? [] {
            // The earlier voters may have confirmed it.
            let changedAt = voters[id]?.since ?? 0
            if Exemption.readUnderEarlierConfiguration.applies(if: read.requestedAt <= changedAt) {
                continue
            }
            Check.readQuorum.decided()
            guard 2 * current.count(where: read.members.contains) > current.count else {
                throw Violation(
                    "ReadQuorum",
                    "\(id) gave a read index that \(read.members) of \(current) confirm")
            }
        }
    }
}
