// kvctl: Martlet's command line, for people and for scripts.
//
// It takes etcdctl's commands, flags and output, so that what one knows and what scripts expect
// stays true, and adds what is missed there: `ls`, `tree`, `edit`, `import`, `export`, commands run
// on every change, and leases held for as long as a command runs.
//
// Promises. Data goes to stdout, everything else to stderr; the exit code tells how it went (the
// table is in the help). Nothing is written twice: when the outcome of a write can't be known it
// says so and exits with 3. Values are bytes: what goes in comes out, unless `--hex` or a table is
// asked for.
//
// `Commands/` has one family of commands per file, `Input/` reads what people type, `Output/` turns
// answers into text, `Work/` holds what goes on beyond one call. Code here doesn't import the full
// Foundation: scripts start this program often.

import ArgumentParser
import ClientCommand
import FileAccess
import Glibc
import KVClient
import Settings

@main
enum Entry {
    static func main() async {
        occupyClosedStreams()
        exit(await run(arguments()))
    }

    /// Some supervisors start programs without stdin or stdout. The next file or connection would
    /// take their place, and what is meant for the one would go to the other. What stands there
    /// instead fails when it is used.
    private static func occupyClosedStreams() {
        let streams = [
            (STDIN_FILENO, O_WRONLY), (STDOUT_FILENO, O_RDONLY), (STDERR_FILENO, O_RDONLY),
        ]
        for (descriptor, mode) in streams where fcntl(descriptor, F_GETFD) < 0 {
            // The lowest free number is taken, which is this one.
            _ = open("/dev/null", mode)
        }
    }

    /// The arguments byte by byte; `CommandLine.arguments` replaces what is no UTF-8.
    private static func arguments() -> [String] {
        (1..<max(Int(CommandLine.argc), 1)).compactMap { CommandLine.unsafeArgv[$0] }
            .map { String(rawCString: $0) }
    }

    /// Runs one command line.
    ///
    /// - Returns: the exit code.
    static func run(_ arguments: [String]) async -> Int32 {
        guard !arguments.isEmpty else {
            Output.write(Examples.text)
            return ExitStatus.success
        }
        do {
            var command = try KVCtl.parseAsRoot(ArgumentRewriting.rewrite(arguments))
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
            return ExitStatus.success
        } catch let failure as CommandFailure {
            if !failure.text.isEmpty { Output.complain(lines: failure.lines) }
            return failure.status
        } catch let error as FileError {
            Output.complain(error.description)
            return ExitStatus.failure
        } catch let error as KVClientError {
            Output.complain(error.description)
            return ExitStatus.of(error)
        } catch {
            return report(usage: error)
        }
    }

    /// What the argument parser throws: help that was asked for, or a mistake in the arguments.
    private static func report(usage error: any Error) -> Int32 {
        let text = KVCtl.fullMessage(for: error)
        switch KVCtl.exitCode(for: error) {
        case .success:
            Output.write(text + "\n")
            return ExitStatus.success
        case .validationFailure:
            Output.note(lines: TerminalLines.split(text))
            return ExitStatus.usage
        case let code:
            if !text.isEmpty { Output.note(lines: TerminalLines.split(text)) }
            return code.rawValue
        }
    }
}
