import Testing

@testable import MartletAgentCore

@Suite("Rollout status reports for templates") struct RolloutFeedbackTests {
    private typealias Files = [String: RolloutFeedback.FileState]

    private func failed(_ text: String, _ attempt: Int) -> RolloutFeedback.FileState {
        .failed(.init(text: text, attempt: attempt))
    }

    /// The report after each step. A step has the revision of an update, or nil for none, and the
    /// resulting file states.
    private func reports(_ steps: [(news: Int64?, files: Files)]) -> [RolloutFeedback.Report?] {
        var account = RolloutFeedback()
        return steps.map { step in
            step.news.map { account.recordUpdate($0) }
            defer { account.settle(step.files, account.updateCount) }
            return account.report(step.files)
        }
    }

    @Test("values that fail are reported each time they arrive")
    func refusals() {
        // The values are reverted without a new revision, and then arrive again.
        let (first, second) = (failed("bad", 1), failed("bad", 3))
        let good: Files = ["a": .upToDate]
        #expect(
            reports([
                (5, good), (7, ["a": first]), (7, good), (7, ["a": second]), (nil, ["a": second]),
            ]) == [
                .applied(5), .failed("a: bad", at: 7), .applied(7), .failed("a: bad", at: 7), nil,
            ])
        #expect(
            reports([(5, good), (7, ["a": first]), (7, ["a": second])]).last
                == .failed("a: bad", at: 7))
    }

    @Test("a failure that the values did not cause does not stop a rollout")
    func others() {
        let down = failed("down", 1)
        #expect(
            reports([
                (5, ["a": .upToDate]), (nil, ["a": down]), (6, ["a": down]),
                (nil, ["a": .upToDate]),
                (nil, ["a": .upToDate]), (7, ["a": .missingData]), (nil, ["a": .upToDate]),
            ]) == [.applied(5), nil, nil, .applied(6), nil, nil, .applied(7)])
    }

    @Test("one failing file does not hide the failure of another")
    func several() {
        let old = failed("old", 1)
        for other in [old, .missingData] {
            #expect(
                reports([
                    (5, ["a": other, "b": .upToDate]), (6, ["a": other, "b": failed("new", 1)]),
                ]).last == .failed("b: new", at: 6))
        }
    }
}
