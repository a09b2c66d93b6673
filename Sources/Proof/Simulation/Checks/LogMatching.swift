import MartletRaftCore

/// Checks that two logs with an entry of the same index and term are equal up to that entry (thesis
/// 3.5).
struct LogMatching {
    /// The term and hash chain of every entry seen, by index.
    private var known: [[(term: Term, chain: UInt64)]] = []
    private var lastSeen: [MemberID: LogPosition] = [:]
    private let start: LogIndex

    /// Creates a check for logs that start after index `start`.
    init(start: LogIndex = 0) { self.start = start }

    mutating func observe(_ member: borrowing some MemberView & ~Copyable) throws(Violation) {
        let id = member.id
        let last = member.position(at: member.lastIndex)!
        guard lastSeen[id] != last else { return }
        lastSeen[id] = last
        var index = last.index
        while index > start, let position = member.position(at: index) {
            let place = Int(index - start) - 1
            while known.count <= place { known.append([]) }
            if let same = known[place].first(where: { $0.term == position.term }) {
                Check.logMatching.decided()
                guard same.chain == position.chain else {
                    throw Violation(
                        "LogMatching",
                        "two logs differ at or before \(position.label), seen at \(id)")
                }
                return
            }
            known[place].append((position.term, position.chain))
            index -= 1
        }
    }
}
