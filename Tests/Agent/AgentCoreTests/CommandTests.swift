import Foundation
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

    @Test("a command that is ended leaves no child that ignores SIGTERM")
    func stubbornChild() async throws {
        let file: URL = FileManager.default.temporaryDirectory.appending(path: "\(UUID())")
        defer { try? FileManager.default.removeItem(at: file) }
        let child: String =
            "trap '' TERM; echo \\$\\$ >\(file.path); exec sleep \(beyondHangLimitSeconds)"
        // A timeout cancels the command too, but might do so before the trap is set.
        let command = Task { await shell("sh -c \"\(child)\"; true") }
        func read(_ path: String) -> String {
            (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
        }
        try await eventually("the child's start") { read(file.path).hasSuffix("\n") }
        command.cancel()
        #expect(await command.value.termination == .timedOut)
        try await eventually("the child's end") {
            let status: String = read("/proc/\(read(file.path).dropLast())/stat")
            return status.isEmpty || status.contains(") Z ")
        }
    }

    @Test("a command that signals its process group ends only itself")
    func ownGroup() async throws {
        let leadsGroup: String = "read _ _ _ _ group _ </proc/$$/stat; [ $group = $$ ]"
        let outcome: Command.Outcome = await shell("\(leadsGroup) && trap 'kill 0' EXIT")
        #expect(outcome.termination == .killed(signal: SIGTERM))
    }

    @Test("a background child does not delay the command's result")
    func daemon() async throws {
        let outcome = await shell("sleep \(beyondHangLimitSeconds) & echo $!; exit 0")
        #expect(outcome.termination == .exited(0))
        let child: Int32 = try #require(Int32(outcome.output))
        _ = await shell("kill \(child)")
    }
}
