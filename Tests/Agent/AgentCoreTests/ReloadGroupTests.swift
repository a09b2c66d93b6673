import Testing

@testable import AgentCore

@Suite("The install and reload state machine") struct ReloadGroupTests {
    private let start = ContinuousClock.now
    private let old: [UInt8] = [1]
    private let new: [UInt8] = [2]

    /// Completes the pending installation step with these results.
    private func place(
        _ group: inout ReloadGroup, _ results: [String: ReloadGroup.Placing],
        at now: ContinuousClock.Instant
    ) {
        guard case .place(let contents) = group.next(at: now) else {
            Issue.record("no installation is pending")
            return
        }
        group.placed(contents, results, at: now)
    }

    private func group(needsReload: Bool = false) -> ReloadGroup {
        ReloadGroup(hasCommand: true, needsReload: needsReload)
    }

    @Test("rendered files are installed, and the reload command runs once for all of them")
    func straight() {
        var group = group()
        #expect(group.next(at: start) == .rest(until: nil))
        group.want(new, at: "a")
        group.want(new, at: "b")
        #expect(group.next(at: start) == .place(["a": new, "b": new]))
        place(&group, ["a": .placed(before: old), "b": .unchanged], at: start)
        #expect(group.next(at: start) == .reload && group.condition(of: "a") == .placed)
        group.reloaded(nil, at: start)
        #expect(group.next(at: start) == .rest(until: nil))
        #expect(group.condition(of: "a") == .inStep && group.condition(of: "b") == .inStep)
    }

    @Test("an unchanged file causes no reload")
    func unchanged() {
        var group = group()
        group.want(new, at: "a")
        place(&group, ["a": .unchanged], at: start)
        #expect(group.next(at: start) == .rest(until: nil) && group.condition(of: "a") == .inStep)
    }

    @Test("an agent that stopped before the reload runs the command after its restart")
    func interrupted() {
        var group = group(needsReload: true)
        group.want(new, at: "a")
        place(&group, ["a": .unchanged], at: start)
        #expect(group.next(at: start) == .reload)
    }

    @Test("a failed reload restores the old file, and the new one is retried after a backoff")
    func restoration() {
        var group = group()
        group.want(new, at: "a")
        place(&group, ["a": .placed(before: old)], at: start)
        group.reloaded("exit code 1", at: start)
        #expect(group.condition(of: "a") == .failed("exit code 1"))
        #expect(group.next(at: start) == .restore(["a": old]))
        group.restored(["a"])
        #expect(group.next(at: start) == .reload)
        group.reloaded(nil, at: start)
        #expect(group.next(at: start) == .rest(until: start + .seconds(1)))
        #expect(group.condition(of: "a") == .failed("exit code 1"), "the failure is still reported")
        let later = start + .seconds(1)
        #expect(group.next(at: later) == .place(["a": new]))
        place(&group, ["a": .placed(before: old)], at: later)
        group.reloaded(nil, at: later)
        #expect(group.next(at: later) == .rest(until: nil) && group.condition(of: "a") == .inStep)
    }

    @Test("without an old file, the reload command is retried until it succeeds")
    func noOldFile() {
        var group = group()
        group.want(new, at: "a")
        place(&group, ["a": .placed(before: nil)], at: start)
        group.reloaded("down", at: start)
        #expect(group.next(at: start) == .rest(until: start + .seconds(1)))
        #expect(group.next(at: start + .seconds(1)) == .reload)
        group.reloaded("down", at: start + .seconds(1))
        #expect(group.next(at: start + .seconds(2)) == .rest(until: start + .seconds(3)))
        group.reloaded(nil, at: start + .seconds(3))
        #expect(group.condition(of: "a") == .inStep)
    }

    @Test("a failed check does not block other files, and new contents reset its backoff")
    func check() {
        var group = group()
        group.want(new, at: "a")
        group.want(new, at: "b")
        place(&group, ["a": .failed("bad"), "b": .placed(before: nil)], at: start)
        #expect(group.next(at: start) == .reload)
        group.reloaded(nil, at: start)
        #expect(group.next(at: start) == .rest(until: start + .seconds(1)))
        #expect(group.condition(of: "a") == .failed("bad") && group.condition(of: "b") == .inStep)
        group.want(old, at: "a")
        #expect(group.next(at: start) == .place(["a": old]))
    }

    @Test("a file that is rendered back to its old contents is up to date once they are restored")
    func takenBack() {
        for comesEarly in [false, true] {
            var group = group()
            group.want(old, at: "a")
            place(&group, ["a": .unchanged], at: start)
            group.want(new, at: "a")
            #expect(group.condition(of: "a") == .due)
            place(&group, ["a": .placed(before: old)], at: start)
            group.reloaded("exit code 1", at: start)
            if comesEarly { group.want(old, at: "a") }
            group.restored(["a"])
            group.reloaded(nil, at: start)
            if !comesEarly { group.want(old, at: "a") }
            #expect(group.condition(of: "a") == .inStep)
            #expect(group.next(at: start) == .rest(until: nil))
            #expect(group.version(of: "a") == 3)
        }
    }

    @Test("a failed check of superseded contents is ignored")
    func outdatedFailure() {
        var group = group()
        group.want(old, at: "a")
        place(&group, ["a": .unchanged], at: start)
        group.want(new, at: "a")
        #expect(group.next(at: start) == .place(["a": new]))
        group.want(old, at: "a")
        group.placed(["a": new], ["a": .failed("bad")], at: start)
        #expect(group.condition(of: "a") == .inStep)
    }

    @Test("contents rendered during an installation or reload are installed next")
    func meanwhile() {
        var group = group()
        group.want(new, at: "a")
        group.want(old, at: "a")
        group.placed(["a": new], ["a": .placed(before: nil)], at: start)
        #expect(group.next(at: start) == .place(["a": old]))
        place(&group, ["a": .placed(before: nil)], at: start)
        group.want(new, at: "a")
        group.reloaded(nil, at: start)
        #expect(group.next(at: start) == .place(["a": new]))
    }
}
