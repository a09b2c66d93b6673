import MartletDurableLog
import MartletRaftCore
import Testing

@testable import MartletSimulation

/// Every check must fail when its invariant is violated. A check that cannot fail proves nothing.
@Suite("The simulator's invariant checks")
struct CheckTests {
    @Test("two leaders in one term are detected")
    func electionSafety() throws {
        var check = ElectionSafety()
        try check.observe(StubMember(id: 1, term: 4, role: .leader))
        try check.observe(StubMember(id: 2, term: 5, role: .leader))
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 2, term: 4, role: .leader))
        }
    }

    @Test("a priority transfer to a lower priority, too early, or to a full disk is detected")
    func preferredTransfers() throws {
        var check = PreferredTransfers(electionTimeout: 10, checksTimes: true)
        func transfer(at now: Microseconds, isUpwards: Bool = true) throws {
            try check.observeTransfer(from: 1, to: 2, isUpwards: isUpwards, now: now)
        }
        check.observeLeader(1, at: 1, now: 100)
        #expect(throws: Violation.self) { try transfer(at: 110) }
        #expect(throws: Violation.self) { try transfer(at: 200, isUpwards: false) }
        try transfer(at: 200)
        #expect(throws: Violation.self) { try transfer(at: 230) }
        check.observeDisk(of: 2, isFull: true, now: 300)
        #expect(throws: Violation.self) { try transfer(at: 400) }
        check.observeDisk(of: 2, isFull: false, now: 410)
        try transfer(at: 500)
    }

    @Test("a second vote in a term is detected, also after a restart")
    func votes() throws {
        var check = VoteDurability()
        func vote(_ candidate: MemberID, term: Term) -> Message {
            Message(from: 1, to: candidate, term: term, body: .voteResponse(granted: true))
        }
        try check.observe(vote(2, term: 3))
        try check.observe(vote(2, term: 3))
        try check.observeRecovery(of: 1, term: 3, vote: 2)
        #expect(throws: Violation.self) { try check.observe(vote(3, term: 3)) }
        #expect(throws: Violation.self) { try check.observeRecovery(of: 1, term: 3, vote: nil) }
        #expect(throws: Violation.self) { try check.observeRecovery(of: 1, term: 2, vote: nil) }
        let late = Message(
            from: 1, to: 2, term: 2, body: .heartbeatResponse(.init(round: 1, wantsCommits: false)))
        #expect(throws: Violation.self) { try check.observe(late) }
    }

    @Test(
        "a term, vote or index that regresses in a running process is detected",
        arguments: [
            StubMember(term: 4, vote: 2, commitIndex: 5, appliedIndex: 5),
            StubMember(term: 5, vote: 3, commitIndex: 5, appliedIndex: 5),
            StubMember(term: 5, vote: 2, commitIndex: 4, appliedIndex: 4),
            StubMember(term: 5, vote: 2, commitIndex: 5, appliedIndex: 4),
            StubMember(term: 5, vote: 2, commitIndex: 5, appliedIndex: 6),
        ])
    func monotonicity(after: StubMember) throws {
        var check = Monotonicity()
        let before = StubMember(term: 5, vote: 2, commitIndex: 5, appliedIndex: 5)
        try check.observe(before)
        try check.observe(before)
        #expect(throws: Violation.self) { try check.observe(after) }
        var restarted = StubMember(term: 5, vote: 2, commitIndex: 1, appliedIndex: 1)
        restarted.boot = 2
        try check.observe(restarted)
    }

    @Test("two different committed histories are detected")
    func committedHistory() throws {
        var check = CommittedHistory()
        let log = StubMember.log(terms: [1, 1, 2])
        let first = try check.observe(StubMember(id: 1, commitIndex: 2, log: log))
        #expect(first == 0..<2)
        let second = try check.observe(StubMember(id: 2, commitIndex: 3, log: log))
        #expect(second == 2..<3)
        #expect(throws: Violation.self) {
            try check.observe(
                StubMember(id: 3, commitIndex: 2, log: StubMember.log(terms: [1, 3])))
        }
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 4, commitIndex: 4, log: log))
        }
    }

    @Test("a leader that lacks a committed entry is detected")
    func completeness() throws {
        var committedHistory = CommittedHistory()
        let log = StubMember.log(terms: [1, 1, 2])
        _ = try committedHistory.observe(StubMember(id: 1, commitIndex: 3, log: log))
        var check = LeaderCompleteness()
        try check.observe(
            StubMember(id: 1, term: 3, role: .leader, log: log), history: committedHistory)
        #expect(throws: Violation.self) {
            try check.observe(
                StubMember(id: 2, term: 4, role: .leader, log: StubMember.log(terms: [1, 1])),
                history: committedHistory)
        }
    }

    @Test("logs that differ before a shared entry are detected")
    func matching() throws {
        var check = LogMatching()
        try check.observe(StubMember(id: 1, log: StubMember.log(terms: [1, 1, 2])))
        try check.observe(StubMember(id: 2, log: StubMember.log(terms: [1, 1, 2, 2])))
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 3, log: StubMember.log(terms: [1, 1, 2], branch: 9)))
        }
    }

    @Test("a second uncommitted configuration is detected")
    func configurations() throws {
        let check = OneConfigurationChange()
        let committedHistory = CommittedHistory()
        try check.observe(
            StubMember(role: .leader, configurationIndexes: [0, 5]), history: committedHistory)
        #expect(throws: Violation.self) {
            try check.observe(
                StubMember(role: .leader, configurationIndexes: [0, 5, 6]),
                history: committedHistory)
        }
    }

    @Test("states that differ after the same entry are detected")
    func agreement() throws {
        var check = StateAgreement()
        try check.observe(StubMember(id: 1, appliedIndex: 7, stateHash: 1, revision: 3))
        try check.observe(StubMember(id: 2, appliedIndex: 7, stateHash: 1, revision: 3))
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 3, appliedIndex: 7, stateHash: 2, revision: 3))
        }
    }

    @Test("a term that no candidate started is detected")
    func terms() throws {
        var check = TermOrigin()
        try check.observe(StubMember(id: 1, term: 2, role: .candidate))
        try check.observe(StubMember(id: 2, term: 2))
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 3, term: 3, role: .preCandidate))
        }
    }

    @Test("a member that follows a non-leader is detected")
    func following() throws {
        var check = ElectionSafety()
        try check.observe(StubMember(id: 1, term: 4, role: .leader))
        try check.observe(StubMember(id: 2, term: 4, following: 1))
        try check.observe(StubMember(id: 2, term: 5))
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 2, term: 5, role: .candidate, following: 1))
        }
    }

    @Test("a leader without a quorum's votes in its term is detected")
    func votesOfALeader() throws {
        func vote(from voter: MemberID, for candidate: MemberID, term: Term) -> Message {
            Message(from: voter, to: candidate, term: term, body: .voteResponse(granted: true))
        }
        var check = ElectionQuorum()
        check.observe(vote(from: 2, for: 1, term: 3))
        try check.observe(StubMember(id: 1, term: 3, role: .leader))
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 1, term: 4, role: .leader))
        }
    }

    @Test("a read index needs a quorum's messages from after the request")
    func readQuorum() throws {
        func read(by follower: MemberID) throws {
            let leader = StubMember(id: 1, term: 3, role: .leader)
            var check = ReadQuorum()
            try check.observe(leader)
            check.observe(
                Message(from: follower, to: 1, term: 3, body: .readIndexRequest(context: 7)))
            check.observe(
                Message(
                    from: 1, to: follower, term: 3, body: .readIndexResponse(context: 7, index: 1)))
            try check.observe(leader)
        }
        try read(by: 2)
        #expect(throws: Violation.self) { try read(by: 9) }
    }

    @Test(
        "a leader must commit an entry of its own term before other commits or membership changes")
    func ownTerm() throws {
        let log = StubMember.log(terms: [1, 2, 3, 3])
        func leader(commit: LogIndex, configuration: LogIndex = 0) -> StubMember {
            StubMember(
                id: 1, term: 3, role: .leader, commitIndex: commit, log: log,
                configurationIndexes: [configuration])
        }
        var check = CurrentTermCommit()
        try check.observe(leader(commit: 1))
        try check.observe(leader(commit: 3))
        try check.observe(leader(commit: 3, configuration: 4))
        var counting = CurrentTermCommit()
        try counting.observe(leader(commit: 1))
        #expect(throws: Violation.self) { try counting.observe(leader(commit: 2)) }
        var changing = CurrentTermCommit()
        try changing.observe(leader(commit: 2))
        #expect(throws: Violation.self) {
            try changing.observe(leader(commit: 2, configuration: 4))
        }
    }

    @Test("a configuration that does not match the log is detected")
    func configurationOfALog() throws {
        let log = StubMember.log(terms: [1, 1])
        var check = ConfigurationConsistency()
        try check.observe(StubMember(id: 1, log: log, configurationIndexes: [2]))
        #expect(throws: Violation.self) {
            try check.observe(
                StubMember(
                    id: 2, log: log, configurationIndexes: [2],
                    configuration: Configuration(voters: [1, 2])))
        }
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 3, log: log, configurationIndexes: [3]))
        }
    }

    @Test("a durable index beyond the synced log is detected")
    func durable() throws {
        let log = StubMember.log(terms: [1, 1, 1])
        var check = DurableIndexAccuracy()
        try check.observe(StubMember(id: 1, log: log, durable: 2)) { _ in
            durableLog(Array(log[..<2]))
        }
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 1, log: log, durable: 3)) { _ in
                durableLog(Array(log[..<2]))
            }
        }
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 1, log: log, durable: 4)) { _ in durableLog(log) }
        }
    }

    @Test("the loss of acknowledged entries within a term is detected")
    func acknowledgements() throws {
        var check = AcknowledgementRetention()
        let log = StubMember.log(terms: [1, 1, 1])
        check.observe(
            Message(
                from: 1, to: 2, term: 1,
                body: .appendResponse(.init(outcome: .matched(3), round: 1, wantsCommits: false))))
        try check.observe(StubMember(id: 1, log: log))
        try check.observe(StubMember(id: 1, term: 2, log: Array(log[..<2])))
        #expect(throws: Violation.self) {
            try check.observe(StubMember(id: 1, log: Array(log[..<2])))
        }
    }

    private func durableLog(_ log: [LogPosition]) -> DurableStateModel.Log {
        DurableStateModel.Log(positions: log)
    }

    @Test("a commit that is not durable on a quorum is detected")
    func quorum() throws {
        let log = StubMember.log(terms: [1, 1])
        let configuration = Configuration(voters: [1, 2, 3], learners: [4])
        let check = QuorumDurability()
        try check.observe(committed: log[1], by: [configuration]) { member in
            member <= 2 ? durableLog(log) : nil
        }
        #expect(throws: Violation.self) {
            try check.observe(committed: log[1], by: [configuration]) { member in
                // A learner's copy does not contribute to the quorum.
                member == 1 || member == 4 ? durableLog(log) : durableLog([log[0]])
            }
        }
    }

    @Test("a match index that exceeds the peer's durable log, or decreases, is detected")
    func matches() throws {
        let log = StubMember.log(terms: [1, 1, 1])
        func leader(match: LogIndex) -> StubMember {
            StubMember(
                id: 1, term: 1, role: .leader, log: log, peerMatches: [(member: 2, match: match)])
        }
        var check = MatchIndexAccuracy()
        try check.observe(leader(match: 2)) { _ in durableLog(Array(log[..<2])) }
        #expect(throws: Violation.self) {
            try check.observe(leader(match: 3)) { _ in durableLog(Array(log[..<2])) }
        }
        var other = MatchIndexAccuracy()
        try other.observe(leader(match: 2)) { _ in durableLog(log) }
        #expect(throws: Violation.self) {
            try other.observe(leader(match: 1)) { _ in durableLog(log) }
        }
    }

    @Test("the loss of synced entries in a power failure is detected")
    func platters() throws {
        func record(_ index: UInt64) -> [LogRecord] {
            [
                .vote(RecordedVote(term: 1, vote: 0)),
                .entry(LogEntry(index: index, term: 1, bytes: [1, 2])),
            ]
        }
        var account = DurableStateModel()
        try account.wrote(record(1), by: 1)
        account.syncedAll()
        let withOne = account.synced
        try account.wrote(record(2), by: 1)
        // An unsynced batch may survive or not, but a synced batch must survive.
        var withTwo = withOne
        for record in record(2) { withTwo.apply(record) }
        for outcome in [withOne, withTwo] {
            var copy = account
            try copy.recovered(outcome, member: 1, afterPowerLoss: true)
        }
        #expect(throws: Violation.self) {
            try account.recovered(DurableStateModel.Log(), member: 1, afterPowerLoss: true)
        }
    }

    @Test("an unsynced batch is not considered durable after a restart without power loss")
    func cachedBatch() throws {
        let records: [LogRecord] = [
            .vote(RecordedVote(term: 1, vote: 0)),
            .entry(LogEntry(index: 1, term: 1, bytes: [1])),
        ]
        var account = DurableStateModel()
        try account.wrote(records, by: 1)
        var shown = DurableStateModel.Log()
        for record in records { shown.apply(record) }
        try account.recovered(shown, member: 1, afterPowerLoss: false)
        #expect(account.synced.positions.isEmpty)
    }

    private func entry(_ index: UInt64, term: UInt64) -> LogRecord {
        .entry(LogEntry(index: index, term: term, bytes: [1]))
    }

    @Test("a batch that leaves an unrecoverable log is detected")
    func prefixes() throws {
        var newer = DurableStateModel()
        #expect(throws: Violation.self) { try newer.wrote([entry(1, term: 1)], by: 1) }
        var gap = DurableStateModel()
        #expect(throws: Violation.self) {
            try gap.wrote([.vote(RecordedVote(term: 1, vote: 0)), entry(2, term: 1)], by: 1)
        }
        var early = DurableStateModel()
        var other = CommittedHistory()
        _ = try other.observe(
            StubMember(id: 2, commitIndex: 1, log: [LogPosition(index: 1, term: 2, chain: 7)]))
        #expect(throws: Violation.self) {
            try early.wrote(
                .init(
                    records: [.vote(RecordedVote(term: 1, vote: 0)), entry(1, term: 1)],
                    commitIndex: 1), by: 1, history: other)
        }
    }

    @Test("recovery of a different entry as committed is detected")
    func recoveredCommit() throws {
        var committedHistory = CommittedHistory()
        let log = StubMember.log(terms: [1, 1])
        _ = try committedHistory.observe(StubMember(id: 1, commitIndex: 2, log: log))
        try committedHistory.observeRecovery(of: 2, commitIndex: 2, positions: [.zero] + log)
        #expect(throws: Violation.self) {
            try committedHistory.observeRecovery(
                of: 2, commitIndex: 2, positions: [.zero] + StubMember.log(terms: [1, 2]))
        }
    }

    @Test("a leader that stays in office with responses only from learners is detected")
    func isolatedLeader() throws {
        var check = LeaderStepDown(timeout: 1_000)
        var leader = StubMember(id: 1, term: 4, role: .leader)
        leader.configuration = Configuration(voters: [1, 2, 3], learners: [4])
        try check.observeTimer(of: leader, now: 100)
        check.recordResponse(1, by: 2, term: 4, now: 900)
        try check.observeTimer(of: leader, now: 1_800)
        check.recordResponse(1, by: 2, term: 3, now: 1_900)
        check.recordResponse(1, by: 4, term: 4, now: 1_900)
        #expect(throws: Violation.self) { try check.observeTimer(of: leader, now: 1_901) }
        // A change of voters restarts the leader's timeout.
        leader.configuration = Configuration(voters: [1, 2, 5], learners: [4])
        try check.observeTimer(of: leader, now: 2_000)
    }

    @Test("a power-loss probe detects a disk that could not be recovered")
    func probes() throws {
        let simulation = SimulationRun(seed: 1, scenario: Scenario())
        let member = simulation.members[0]
        simulation.probePower(of: member)
        #expect(simulation.violation == nil)
        try member.disk.write("log-0000000000000001", offset: 0, bytes: [1, 2, 3])
        try member.disk.sync("log-0000000000000001")
        simulation.probePower(of: member)
        #expect(simulation.violation?.check == "PowerProbe")
    }
}

extension DurableStateModel {
    /// Records one batch with commit index 0.
    mutating func wrote(_ records: [LogRecord], by member: MemberID) throws(Violation) {
        try wrote(.init(records: records, commitIndex: 0), by: member, history: CommittedHistory())
    }
}
