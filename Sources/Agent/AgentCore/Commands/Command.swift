import Subprocess
import Synchronization
import SystemPackage

/// Runs a program that people named, with an end in time and bounded output. What it started goes with it.
package enum Command {
    /// How a program ended.
    package enum End: Hashable, Sendable {
        case exited(Int32)
        case killed(signal: Int32)
        /// It ran for too long and was ended.
        case outOfTime
        case notStarted(String)
    }

    /// What a program did.
    package struct Outcome: Hashable, Sendable {
        /// How it ended.
        package var end: End
        /// The last part of what it wrote, to standard error as well.
        package var output: String

        /// Whether it says that all is well.
        package var isSuccess: Bool { end == .exited(0) }

        /// In words, with what it wrote.
        package var description: String {
            let text: String
            switch end {
            case .exited(let code): text = "exit code \(code)"
            case .killed(let signal): text = "ended by signal \(signal)"
            case .outOfTime: text = "it ran for too long and was ended"
            case .notStarted(let reason): text = "it can't be started: \(reason)"
            }
            return output.isEmpty ? text : "\(text): \(output)"
        }
    }

    private static let maxOutputBytes = 4_096
    /// A program that is told to end has this long to tidy up.
    private static let farewell = Duration.seconds(1)

    /// Collects the end of what a program writes.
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

    /// Runs a program and waits for its end.
    ///
    /// - Parameters:
    ///   - words: the program, looked up in PATH if it has no slash, and its arguments.
    ///   - timeout: nil for no limit.
    package static func run(
        _ words: [String], timeout: Duration?,
        environment: CommandEnvironment = CommandEnvironment()
    ) async -> Outcome {
        let tail = Tail()
        let end = await withTaskGroup(of: End?.self) { group in
            group.addTask { await run(words, environment, tail) }
            if let timeout {
                group.addTask {
                    // Cancelled when the program ends first.
                    try? await Task.sleep(for: timeout)
                    return Task.isCancelled ? nil : .outOfTime
                }
            }
            var end: End?
            for await next in group {
                end = end ?? next
                group.cancelAll()
            }
            return end ?? .outOfTime
        }
        return Outcome(end: end, output: tail.text)
    }

    private static func run(
        _ words: [String], _ environment: CommandEnvironment, _ tail: Tail
    ) async -> End? {
        guard let program = words.first, !words.contains(where: { $0.utf8.contains(0) }) else {
            return .notStarted("the command is empty or contains a NUL character")
        }
        var options = PlatformOptions()
        // In a session of its own all that it started can be ended with it.
        options.createSession = true
        options.teardownSequence = [
            .gracefulShutDown(toProcessGroup: true, allowedDurationToNextStep: farewell)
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
