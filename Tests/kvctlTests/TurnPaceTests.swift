import Testing

@testable import kvctl

@Suite("The pace of turns") struct TurnPaceTests {
    /// The first estimate in seconds, from a poll every 10 s that sees these instances.
    private func estimate(_ polls: [(waiting: Int, updating: Int)]) -> Int64? {
        var pace = TurnPace()
        let start = ContinuousClock.now
        let estimates = polls.enumerated().compactMap { index, poll in
            pace.timeNeeded(
                waiting: poll.waiting, updating: poll.updating, at: start + .seconds(10 * index))
        }
        return estimates.first?.components.seconds
    }

    @Test("single turns are projected after the second")
    func single() {
        #expect(estimate([(99, 1), (98, 1)]) == nil)
        #expect(estimate([(99, 1), (98, 1), (97, 1)]) == 970)
    }

    @Test("the first instance, which goes alone, does not set the pace of larger turns")
    func parallel() {
        #expect(estimate([(99, 1), (74, 25), (73, 25)]) == 30)
    }

    @Test("the time before all instances have seen the change does not count")
    func lateStart() {
        #expect(estimate([(0, 0), (5, 1), (9, 1), (8, 1), (7, 1)]) == 70)
    }

    @Test("a stall and the last turn have no estimate")
    func none() {
        #expect(estimate([(9, 0), (9, 0), (9, 0)]) == nil)
        #expect(estimate([(2, 1), (1, 1), (0, 1)]) == nil)
    }
}
