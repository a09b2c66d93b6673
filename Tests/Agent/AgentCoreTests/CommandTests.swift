import Testing

@testable import AgentCore

@Suite("Running external commands") struct CommandTests {
    private func shell(_ line: String, timeout: Duration = .seconds(20)) async -> Command.Outcome {
        await Command.run(["/bin/sh", "-c", line], timeout: timeout)
    }

    @Test("the outcome has the termination status and the combined output")
    func ends() async {
        #expect(
            await shell("echo a; echo b >&2; exit 3")
                == .init(termination: .exited(3), output: "a\nb"))
        #expect(await shell("kill -9 $$").termination == .killed(signal: 9))
        #expect(await Command.run(["true"], timeout: .seconds(20)).isSuccess)
        let missing = await Command.run(["no-such-program"], timeout: .seconds(20))
        guard case .notStarted = missing.termination else {
            Issue.record("unexpected outcome: \(missing)")
            return
        }
    }

    @Test("a timeout terminates a command and its children, and its output is bounded")
    func flood() async {
        let start = ContinuousClock.now
        let outcome = await shell("sleep 1000 & yes", timeout: .milliseconds(300))
        #expect(outcome.termination == .timedOut && outcome.output.utf8.count <= 4_096)
        #expect(ContinuousClock.now - start < .seconds(10))
        // This command ignores SIGTERM.
        #expect(
            await shell("trap '' TERM; yes", timeout: .milliseconds(300)).termination == .timedOut)
    }

    @Test("a background child does not delay the command's result")
    func daemon() async {
        let start = ContinuousClock.now
        let outcome = await shell("echo started; sleep 15 & exit 0")
        #expect(outcome == .init(termination: .exited(0), output: "started"))
        #expect(ContinuousClock.now - start < .seconds(10))
    }
}
