import Testing

@testable import AgentCore

@Suite("Rollout status reports for templates") struct ValueAccountTests {
    private typealias Files = [String: ValueAccount.FileState]

    private func failed(_ text: String, _ attempt: Int) -> ValueAccount.FileState {
        .failed(.init(text: text, attempt: attempt))
    }

    /// The report after each step. A step has the revision of an update, or nil for none, and the
    /// resulting file states.
    private func reports(_ steps: [(news: Int64?, files: Files)]) -> [ValueAccount.Report?] {
        var account = ValueAccount()
        return steps.map { step in
            step.news.map { account.heard($0) }
            defer { account.settle(step.files, account.news) }
            return account.report(step.files)
        }
    }

    @Test("values that fail are reported each time they arrive")
    func refusals() {
        // The values are reverted without a new revision, and then arrive again.
        let (first, second) = (failed("bad", 1), failed("bad", 3))
        let good: Files = ["a": .inStep]
        #expect(
            reports([
                (5, good), (7, ["a": first]), (7, good), (7, ["a": second]), (nil, ["a": second]),
            ]) == [
                .runs(5), .refuses("a: bad", at: 7), .runs(7), .refuses("a: bad", at: 7), nil,
            ])
        #expect(
            reports([(5, good), (7, ["a": first]), (7, ["a": second])]).last
                == .refuses("a: bad", at: 7))
    }

    @Test("a failure that the values did not cause does not stop a rollout")
    func others() {
        let down = failed("down", 1)
        #expect(
            reports([
                (5, ["a": .inStep]), (nil, ["a": down]), (6, ["a": down]), (nil, ["a": .inStep]),
                (nil, ["a": .inStep]), (7, ["a": .lacking]), (nil, ["a": .inStep]),
            ]) == [.runs(5), nil, nil, .runs(6), nil, nil, .runs(7)])
    }

    @Test("one failing file does not hide the failure of another")
    func several() {
        let old = failed("old", 1)
        for other in [old, .lacking] {
            #expect(
                reports([
                    (5, ["a": other, "b": .inStep]), (6, ["a": other, "b": failed("new", 1)]),
                ]).last == .refuses("b: new", at: 6))
        }
    }
}
