import Subprocess
import Synchronization
import SystemPackage

/// Runs a configured command with a timeout and bounded output. A timeout or cancellation also
/// terminates its child processes.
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

    private static let maxOutputBytes = 4_096
    /// The grace period between SIGTERM and SIGKILL.
    private static let gracePeriod = Duration.seconds(1)

    /// Collects the last bytes of a command's output.
    private final class Tail: Sendable {
        private let bytes = Mutex<[UInt8]>([])

        func add(_ new: [UInt8]) {
            bytes.withLock { bytes in
                bytes += new.suffix(Command.maxOutputBytes)
                bytes.removeFirst(max(bytes.count - Command.maxOutputBytes, 0))
            }
        }

        var text: String {
            let text = bytes.withLock { String(decoding: $0, as: UTF8.self) }
            let isSpace = { (character: Character) in character.isWhitespace }
            guard let first = text.firstIndex(where: { !isSpace($0) }),
                let last = text.lastIndex(where: { !isSpace($0) })
            else { return "" }
            return String(text[first...last])
        }
    }

    /// Runs a command and waits for it to exit.
    ///
    /// - Parameters:
    ///   - words: the program, looked up in PATH if it has no slash, and its arguments.
    ///   - timeout: nil for no limit.
    package static func run(
        _ words: [String], timeout: Duration?,
        environment: CommandEnvironment = CommandEnvironment()
    ) async -> Outcome {
        let tail = Tail()
        let end = await withTaskGroup(of: Termination?.self) { group in
            group.addTask { await run(words, environment, tail) }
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
        return Outcome(termination: end, output: tail.text)
    }

    private static func run(
        _ words: [String], _ environment: CommandEnvironment, _ tail: Tail
    ) async -> Termination? {
        guard let program = words.first, !words.contains(where: { $0.utf8.contains(0) }) else {
            return .notStarted("the command is empty or contains a NUL character")
        }
        var options = PlatformOptions()
        // A separate session allows terminating the command together with its children.
        options.createSession = true
        options.teardownSequence = [
            .gracefulShutDown(toProcessGroup: true, allowedDurationToNextStep: gracePeriod)
        ]
        let variables = environment.changes().map {
            (Environment.Key(stringLiteral: $0.key), $0.value)
        }
        do {
            let result = try await Subprocess.run(
                program.contains("/") ? .path(FilePath(program)) : .name(program),
                arguments: Arguments(Array(words.dropFirst())),
                environment: .inherit.updating(
                    Dictionary(variables, uniquingKeysWith: { $1 })),
                platformOptions: options, input: .none, output: .sequence,
                error: .combinedWithOutput
            ) { execution in
                for try await buffer in execution.standardOutput {
                    tail.add(buffer.withUnsafeBytes { Array($0) })
                }
            }
            guard !Task.isCancelled else { return nil }
            switch result.terminationStatus {
            case .exited(let code): return .exited(code)
            case .signaled(let signal): return .killed(signal: signal)
            }
        } catch {
            return Task.isCancelled ? nil : .notStarted("\(error)")
        }
    }
}
