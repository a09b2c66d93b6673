// kvagent runs on each node that hosts services. This module has its command line; the logic is in
// `AgentCore`.

import ArgumentParser
import Glibc
import KVClient
import MartletClientCommand
import MartletRelease
import MartletServiceProcess

@main
enum Entry {
    static func main() async {
        FirstProcess.exitOnSignals()
        do {
            var command = try KVAgentCommand.parseAsRoot()
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
        } catch let failure as CommandFailure {
            end(failure.lines, failure.status)
        } catch let code as ExitCode {
            Glibc.exit(code.rawValue)
        } catch let error as KVClientError {
            end(["\(error)"], ExitStatus.of(error))
        } catch {
            let status: Int32 = KVAgentCommand.exitCode(for: error).rawValue
            guard status != ExitStatus.success else { KVAgentCommand.exit(withError: error) }
            guard status == ExitCode.validationFailure.rawValue else {
                end([KVAgentCommand.message(for: error)], status)
            }
            let failure: CommandFailure = .usage(
                error, of: KVAgentCommand.self, arguments: Array(CommandLine.arguments.dropFirst()))
            end(failure.lines, status)
        }
    }

    private static func end(_ lines: [String], _ status: Int32) -> Never {
        exit(status, saying: ["kvagent: \(lines.first ?? "")"] + lines.dropFirst())
    }

    private static func exit(_ status: Int32, saying lines: [String]) -> Never {
        let lines: [String] = lines.map { JournalPriority.error.prefix + $0 }
        try? FileIO.writeAll(TerminalLines.bytes(lines), to: STDERR_FILENO, name: "stderr")
        Glibc.exit(status)
    }
}

/// The root command.
struct KVAgentCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvagent",
        abstract:
            "Registers and health-checks local services, and renders templates from the store.",
        discussion: """
            Files in /etc/kvagent define services, templates and TCP proxies. See \
            docs/guides/agent.md.

            EXIT CODES
              0   success, or a requested shutdown
              1   failure; see stderr
              2   an invalid setting, or flags that conflict
              64  a command line that cannot be parsed, such as an unknown flag
            """,
        version: "kvagent version: \(Release.version)"
            + (Release.commit.map { "\nCommit: \($0)" } ?? ""),
        subcommands: [RunCommand.self, StatusCommand.self, RenderCommand.self],
        defaultSubcommand: RunCommand.self)
}
