/// The members that participate in consensus.
///
/// Voters form quorums. Learners receive the log, but are not part of any quorum (thesis 4.2.1).
public struct Configuration: Equatable, Sendable {
    /// The voters, in ascending order.
    public private(set) var voters: [MemberID]
    /// The learners, in ascending order. No learner is also a voter.
    public private(set) var learners: [MemberID]
    /// The voters and learners, in ascending order.
    public private(set) var members: [MemberID]

    /// Creates a configuration from member IDs in any order.
    public init(voters: [MemberID], learners: [MemberID] = []) {
        self.voters = voters.sorted()
        self.learners = learners.sorted()
        self.members = (voters + learners).sorted()
        precondition(
            zip(members, members.dropFirst()).allSatisfy { $0 < $1 },
            "a configuration must not contain a member twice")
    }

    /// Whether the member's vote and acknowledgements count towards a quorum.
    public func isVoter(_ member: MemberID) -> Bool { voters.contains(member) }

    /// Whether the member is a voter or a learner.
    public func contains(_ member: MemberID) -> Bool {
        voters.contains(member) || learners.contains(member)
    }

    /// The size of a majority of the voters. Any two sets of this size intersect.
    public var quorumSize: Int { voters.count / 2 + 1 }

    /// Whether the configurations differ by at most one voter, so that every quorum of one
    /// intersects every quorum of the other (thesis 4.1).
    func isOneStep(from other: Configuration) -> Bool {
        let added = voters.filter { !other.voters.contains($0) }.count
        let removed = other.voters.filter { !voters.contains($0) }.count
        return added + removed <= 1
    }

    /// The largest index that a quorum of voters has reached.
    func quorumIndex(_ reached: (MemberID) -> LogIndex) -> LogIndex {
        // Compare all pairs: there are few voters, and sorting would allocate an array for each
        // response.
        var largest: LogIndex = 0
        for voter in voters {
            let index = reached(voter)
            if index > largest, hasQuorum({ reached($0) >= index }) { largest = index }
        }
        return largest
    }

    /// Whether the voters for which the predicate holds are a quorum.
    func hasQuorum(_ predicate: (MemberID) -> Bool) -> Bool {
        var count = 0
        for voter in voters where predicate(voter) { count += 1 }
        return count >= quorumSize
    }
}

/// A configuration and the index of its log entry.
public struct ConfigurationEntry: Equatable, Sendable {
    /// The index of the entry, or zero for the cluster's initial configuration.
    public var index: LogIndex
    /// The configuration that the entry contains.
    public var configuration: Configuration

    /// Creates a configuration entry.
    public init(index: LogIndex, configuration: Configuration) {
        self.index = index
        self.configuration = configuration
    }
}
