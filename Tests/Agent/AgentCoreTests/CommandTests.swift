import MartletProcessSupport
import Testing

@testable import MartletAgentCore

@Suite("Running external commands", .failsOnHang) struct CommandTests {
    private func shell(_ line: String, timeout: Duration = hangLimit) async -> Command.Outcome {
        await Command.run(["/bin/sh", "-c", line], timeout: timeout)
    }

    @Test("the outcome has the termination status and the combined output")
    func ends() async {
        #expect(
            await shell("echo a; echo b >&2; exit 3")
                == .init(termination: .exited(3), output: "a\nb"))
        #expect(await shell("kill -9 $$").termination == .killed(signal: 9))
        #expect(await Command.run(["true"], timeout: hangLimit).isSuccess)
        let missing = await Command.run(["no-such-program"], timeout: hangLimit)
        guard case .notStarted = missing.termination else {
            Issue.record("unexpected outcome: \(missing)")
            return
        }
    }

    @Test("a timeout terminates a command and its children, and its output is bounded")
    func flood() async {
        let outcome = await shell(
            "sleep \(beyondHangLimitSeconds) & yes", timeout: .milliseconds(300))
        #expect(outcome.termination == .timedOut && outcome.output.utf8.count <= 4_096)
        // This command ignores SIGTERM.
        #expect(
            await shell("trap '' TERM; yes", timeout: .milliseconds(300)).termination == .timedOut)
    }

    @Test("a background child does not delay the command's result")
    func daemon() async throws {
        let outcome = await shell("sleep \(beyondHangLimitSeconds) & echo $!; exit 0")
        #expect(outcome.termination == .exited(0))
        let child: Int32 = try #require(Int32(outcome.output))
        _ = await shell("kill \(child)")
    }
}
