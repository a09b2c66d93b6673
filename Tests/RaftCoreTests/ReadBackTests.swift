import Testing

@testable import MartletRaftCore

@Suite("Entries that a leader reads back from its disk")
struct ReadBackTests {
    /// A leader with ten entries that n3 lacks, none of them in memory. Each message holds one.
    private struct Leader {
        var raft: Raft
        let now: Microseconds
        var reads: [ClosedRange<LogIndex>] = []
        var sent: [LogIndex] = []

        init() {
            var settings = RaftSettings()
            settings.maxMessageEntries = 1
            var cluster = RaftCluster(voters: 3, settings: settings)
            cluster.elect(1)
            for _ in 0..<10 {
                _ = cluster.propose(1)
                cluster.deliver { $0.to == 3 }
            }
            raft = cluster[1]
            now = cluster.now
            raft.firstCachedIndex = raft.lastIndex + 1
            step(.peerConnected(3))
        }

        mutating func step(_ event: MartletRaftCore.Event) {
            var effects: [Effect] = []
            raft.step(event, now: now)
            raft.flush(into: &effects)
            for effect in effects {
                if case .readLog(3, let range) = effect { reads.append(range) }
                guard case .send(let message) = effect, message.to == 3 else { continue }
                if case .append(let append) = message.body { sent.append(append.lastIndex) }
            }
        }

        mutating func finishRead() { step(.logRead(for: 3, range: reads.removeFirst())) }

        mutating func receive(_ outcome: Message.AppendResponse.Outcome) {
            let response = Message.AppendResponse(outcome: outcome, round: 0, wantsCommits: false)
            step(
                .receive(Message(from: 3, to: 1, term: raft.term, body: .appendResponse(response))))
        }
    }

    @Test("they fill the window, and none is sent twice")
    func window() {
        var leader = Leader()
        while !leader.reads.isEmpty { leader.finishRead() }
        #expect(leader.sent == [2, 3, 4, 5])
        leader.receive(.matched(2))
        while !leader.reads.isEmpty { leader.finishRead() }
        #expect(leader.sent == [2, 3, 4, 5, 6])
    }

    @Test("a rejection that arrives during a read ends the stream")
    func rejection() {
        var leader = Leader()
        leader.finishRead()
        leader.finishRead()
        #expect(leader.reads == [4...4])
        leader.receive(.rejected(previous: 2, hintIndex: 1, hintTerm: 1))
        leader.finishRead()
        leader.finishRead()
        #expect(leader.sent == [2, 3, 2])
    }
}
