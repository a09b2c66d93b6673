import ArgumentParser
import FoundationEssentials
import MartletAgentCore
import MartletClientCommand
import MartletLineDiff

/// The flags for one-shot rendering.
struct OnceOptions: ParsableArguments {
    @Flag(help: "Render all templates, run their commands and exit.")
    var once = false

    @Flag(help: "Print the changes that rendering would make, and exit.")
    var dryRun = false

    @Option(help: "How long --once and --dry-run wait for missing data.")
    var wait = DurationArgument(.seconds(30))

    var isRequested: Bool { once || dryRun }

    /// Runs `--once` or `--dry-run`.
    ///
    /// - Parameter directory: the value of `--config`.
    func run(_ agent: Agent, directory: String) async throws {
        let deadline = ContinuousClock.now + wait.duration
        let result =
            dryRun ? await showDifferences(agent, deadline) : try await write(agent, deadline)
        var failures = await agent.templateErrors.map { "\($0)" } + result.failures
        if result.templateCount == 0, failures.isEmpty {
            if !FileManager.default.fileExists(atPath: directory) {
                failures.append(
                    "\(directory): the directory does not exist, and no template is defined; "
                        + "correct --config")
            } else if dryRun, .now >= deadline {
                failures.append(
                    "the definitions in the store could not be read in time; check --endpoints")
            }
        }
        guard failures.isEmpty else { throw CommandFailure(lines: failures) }
    }

    private typealias Outcome = (templateCount: Int, failures: [String])

    private func write(_ agent: Agent, _ deadline: ContinuousClock.Instant) async throws -> Outcome
    {
        let files = try await agent.writeFiles(until: deadline)
        return (files.count, files.filter { !$0.isUpToDate }.map { "\($0.path): \($0.text)" })
    }

    private func showDifferences(_ agent: Agent, _ deadline: ContinuousClock.Instant) async
        -> Outcome
    {
        var failures: [String] = []
        let outcomes = await agent.renderFiles(until: deadline)
        for (definition, outcome) in outcomes {
            switch outcome {
            case .failure(let error): failures.append("\(error)")
            case .success(let contents):
                let old = try? Data(contentsOf: URL(filePath: definition.destination))
                let difference = LineDifference.text(from: Array(old ?? Data()), to: contents)
                if let difference {
                    let title = "\(definition.destination)\(old == nil ? " is new" : "")"
                    let lines = [title] + TerminalLines.split(difference)
                    // Tabs are part of a file's layout.
                    let shown = lines.map {
                        $0.split(separator: "\t", omittingEmptySubsequences: false)
                            .map { TerminalLines.escaped(String($0)) }.joined(separator: "\t")
                    }
                    print(shown.joined(separator: "\n"), terminator: "")
                }
            }
        }
        return (outcomes.count, failures)
    }
}
