import Testing

@testable import MartletRaftCore

/// Safety rules for input that the simulator's correct members never produce.
@Suite("Input that Raft must refuse")
struct InvalidInputTests {
    private func elected(voters: Int = 3) -> RaftCluster {
        var cluster = RaftCluster(voters: voters)
        cluster.elect(1)
        return cluster
    }

    @Test(
        "a configuration must differ by one voter, and keep one",
        arguments: [(3, [1, 2, 3, 4, 5]), (3, [1]), (3, [1, 2, 4]), (1, [])] as [(Int, [MemberID])])
    func configuration(size: Int, voters: [MemberID]) {
        var cluster = elected(voters: size)
        let result = cluster.propose(1, Configuration(voters: voters, learners: []))
        #expect(result == .configurationInvalid)
        #expect(cluster[1].lastIndex == 1)
    }

    @Test("an acknowledgement of entries that were never sent commits nothing")
    func acknowledgementBeyondTheLog() {
        var cluster = elected()
        _ = cluster.propose(1)
        let response = Message.AppendResponse(outcome: .matched(3), round: 0, wantsCommits: false)
        cluster.deliverOne(Message(from: 2, to: 1, term: 1, body: .appendResponse(response)))
        #expect(cluster[1].lastIndex == 2 && cluster[1].commitIndex == 1)
    }

    @Test(
        "an append must not overwrite a committed entry, or carry one of a later term",
        arguments: [[2, 2], [1, 3]] as [[Term]])
    func impossibleAppend(terms: [Term]) {
        var cluster = elected()
        cluster.timeout(1)
        cluster.deliver()
        let before = cluster[2]
        #expect(before.commitIndex == 1)
        let append = Message.Append(
            previous: .zero,
            entries: terms.map { EntryMetadata(term: $0, digest: 0, byteCount: 0) },
            commitIndex: 0, round: 0)
        cluster.deliverOne(Message(from: 3, to: 2, term: 2, body: .append(append)))
        #expect(cluster.transcript.last?.hasPrefix("n2 blames n3") == true)
        #expect(cluster[2].term == before.term && cluster[2].lastIndex == before.lastIndex)
    }

    @Test("a member without a leader fails a read")
    func readWithoutLeader() {
        var cluster = RaftCluster(voters: 3)
        cluster.read(1, context: 7)
        #expect(cluster.transcript == ["n1 read 7 failed"])
    }

    @Test("a repeated completion does not take back a later one")
    func repeatedCompletion() {
        var queue = DurabilityQueue(durableIndex: 0, lastIndex: 0)
        let vote = queue.begin(lastIndex: 1, carriesHardState: true)
        queue.complete(token: vote)
        queue.complete(token: DurabilityQueue.recoveryToken)
        #expect(queue.isHardStateDurable && queue.durableIndex == 1)
    }

    @Test("a truncation is written only if it removes what the disk was given")
    func truncationOfUnwrittenEntries() {
        var queue = DurabilityQueue(durableIndex: 3, lastIndex: 3)
        let written = [5, 3, 2].map { queue.truncate(to: $0) }
        #expect(written == [false, false, true])
        #expect(queue.handedIndex == 2 && queue.durableIndex == 2)
    }
}
