import MartletRaftCore

/// Checks that a member uses the newest configuration in its log, committed or not (thesis 4.1).
/// Two logs with the same last entry must have the same configuration.
struct ConfigurationConsistency {
    /// The configurations seen, keyed by the hash chain of the log's last entry.
    private var known: [UInt64: Configuration] = [:]
    private var seen: [MemberID: (boot: UInt64, chain: UInt64)] = [:]

    mutating func observe(_ member: borrowing some MemberView & ~Copyable) throws(Violation) {
        let id = member.id
        let boot = member.boot
        let last = member.position(at: member.lastIndex)!
        if let before = seen[id], before.boot == boot, before.chain == last.chain { return }
        seen[id] = (boot, last.chain)
        guard member.configurationIndex <= last.index else {
            throw Violation(
                "ConfigurationConsistency",
                """
                \(id) uses configuration \(member.configurationIndex), but its log ends at \
                \(last.label)
                """
            )
        }
        try observe(member.configuration, at: last, of: id)
    }

    /// Checks the configuration that a member uses, or would use, with a log that ends at `last`.
    mutating func observe(
        _ configuration: Configuration, at last: LogPosition, of id: MemberID
    ) throws(Violation) {
        // A member that has just joined uses its configuration only to find its peers.
        guard last != .joining else { return }
        guard let other = known[last.chain] else {
            known[last.chain] = configuration
            return
        }
        Check.configurationConsistency.decided()
        guard other == configuration else {
            throw Violation(
                "ConfigurationConsistency",
                """
                with a log that ends at \(last.label), \(id) has voters \(configuration.voters) and \
                learners \(configuration.learners), but another member has \(other.voters) and \
                \(other.learners)
                """)
        }
    }
}
