import Glibc
import Subprocess
import SystemPackage

/// Runs a configured command with a timeout and bounded output. A timeout or cancellation also
/// terminates its child processes. Otherwise those may keep running.
package enum Command {
    /// How a command terminated.
    package enum Termination: Hashable, Sendable {
        case exited(Int32)
        case killed(signal: Int32)
        /// The command exceeded its timeout and was terminated.
        case timedOut
        case notStarted(String)
    }

    /// The result of a command.
    package struct Outcome: Hashable, Sendable {
        package var termination: Termination
        /// The tail of the combined stdout and stderr.
        package var output: String

        /// Whether the exit code is 0.
        package var isSuccess: Bool { termination == .exited(0) }

        /// The termination reason, followed by the output.
        package var description: String {
            let text: String
            switch termination {
            case .exited(let code): text = "exit code \(code)"
            case .killed(let signal): text = "terminated by signal \(signal)"
            case .timedOut: text = "the command timed out"
            case .notStarted(let reason): text = "cannot start the command: \(reason)"
            }
            return output.isEmpty ? text : "\(text): \(output)"
        }
    }

    /// The grace period between SIGTERM and SIGKILL.
    private static let gracePeriod = Duration.seconds(1)
    private static let exitPollInterval: Duration = .milliseconds(20)

    /// Runs a command and waits for it to exit.
    ///
    /// - Parameters:
    ///   - words: the program, looked up in PATH if it has no slash, and its arguments.
    ///   - timeout: nil for no limit.
    package static func run(
        _ words: [String], timeout: Duration?,
        environment: CommandEnvironment = CommandEnvironment()
    ) async -> Outcome {
        let output: CommandOutput
        do {
            output = try CommandOutput()
        } catch {
            return Outcome(termination: .notStarted("\(error)"), output: "")
        }
        let end = await withTaskGroup(of: Termination?.self) { group in
            group.addTask { await run(words, environment, output) }
            if let timeout {
                group.addTask {
                    // The sleep is cancelled if the command exits first.
                    try? await Task.sleep(for: timeout)
                    return Task.isCancelled ? nil : .timedOut
                }
            }
            var end: Termination?
            for await next in group {
                end = end ?? next
                group.cancelAll()
            }
            return end ?? .timedOut
        }
        return Outcome(termination: end, output: await output.finish())
    }

    private static func run(
        _ words: [String], _ environment: CommandEnvironment, _ output: CommandOutput
    ) async -> Termination? {
        guard let program = words.first, !words.contains(where: { $0.utf8.contains(0) }) else {
            return .notStarted("the command is empty or contains a NUL character")
        }
        var options = PlatformOptions()
        // A separate session allows terminating the command together with its children, and keeps
        // its `kill 0` away from the agent.
        options.createSession = true
        options.teardownSequence = [
            .gracefulShutDown(toProcessGroup: true, allowedDurationToNextStep: gracePeriod)
        ]
        let variables = environment.changes().map {
            (Environment.Key(stringLiteral: $0.key), $0.value)
        }
        let pipe: FileDescriptorOutput = .fileDescriptor(
            output.writeEnd, closeAfterSpawningProcess: false)
        do {
            let result = try await Subprocess.run(
                program.contains("/") ? .path(FilePath(program)) : .name(program),
                arguments: Arguments(Array(words.dropFirst())),
                environment: .inherit.updating(
                    Dictionary(variables, uniquingKeysWith: { $1 })),
                platformOptions: options, input: .none, output: pipe, error: pipe
            ) { $0.processIdentifier.value }
            guard !Task.isCancelled else {
                let group: pid_t = result.closureResult
                await Task { await killSurvivors(in: group) }.value
                return nil
            }
            switch result.terminationStatus {
            case .exited(let code): return .exited(code)
            case .signaled(let signal): return .killed(signal: signal)
            }
        } catch {
            return Task.isCancelled ? nil : .notStarted("\(error)")
        }
    }

    /// The teardown ends with the command itself, so it spares children that ignore SIGTERM.
    private static func killSurvivors(in group: pid_t) async {
        let deadline: ContinuousClock.Instant = .now + gracePeriod
        while kill(-group, 0) == 0 {
            guard .now < deadline else {
                kill(-group, SIGKILL)
                return
            }
            try? await Task.sleep(for: exitPollInterval)
        }
    }
}
