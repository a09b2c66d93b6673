// kvctl: Martlet's command-line client, for operators and scripts.
//
// It is compatible with etcdctl's commands, flags and output, and adds commands such as `ls`,
// `tree`, `edit`, `import`, `export`, `history` and `doctor`.
//
// Guarantees. Data goes to stdout and everything else to stderr. The exit codes are listed in the
// help. No write is sent twice: if its outcome is unknown, kvctl reports that and exits with 3.
// Values are bytes and are printed unchanged, except with `--hex` or in a table.
//
// Each directory holds one family of commands. `Input/` parses arguments and `Output/` formats
// responses. This module does not import the full Foundation, because scripts start kvctl often.

import ArgumentParser
import CMartletGuard
import Glibc
import KVClient
import MartletClientCommand
import MartletFileAccess
import MartletServiceProcess
import MartletSettings

@main
enum Entry {
    static func main() async {
        // Further arenas grow by one page per system call, which slows down large responses.
        mallopt(M_ARENA_MAX, 1)
        FirstProcess.exitOnSignals()
        occupyClosedStreams()
        _ = Inheritance.atStart
        exit(await run(arguments()))
    }

    /// Some supervisors start programs with stdin or stdout closed. The next file or socket would
    /// then get that descriptor and receive the stream's data. The placeholder is opened in the
    /// wrong mode, so using it fails.
    private static func occupyClosedStreams() {
        let streams = [
            (STDIN_FILENO, O_WRONLY), (STDOUT_FILENO, O_RDONLY), (STDERR_FILENO, O_RDONLY),
        ]
        for (descriptor, mode) in streams where fcntl(descriptor, F_GETFD) < 0 {
            // open returns the lowest free descriptor, which is this one.
            _ = open("/dev/null", mode)
        }
    }

    /// The arguments with their exact bytes. `CommandLine.arguments` replaces invalid UTF-8.
    private static func arguments() -> [String] {
        (1..<max(Int(CommandLine.argc), 1)).compactMap { CommandLine.unsafeArgv[$0] }
            .map { String(rawCString: $0) }
    }

    /// Runs one command line.
    ///
    /// - Returns: the exit code.
    static func run(_ arguments: [String]) async -> Int32 {
        if arguments.isEmpty {
            Output.write(Examples.text)
            return ExitStatus.success
        }
        if arguments == HelpLayout.globalOptionsRequest {
            Output.write(HelpLayout.globalOptions + "\n")
            return ExitStatus.success
        }
        if arguments[0] == CompletionScript.request {
            return await NameCompletion.run(Array(arguments.dropFirst()))
        }
        let arguments: [String] = ArgumentRewriting.rewrite(arguments)
        do {
            try UsageHints.checkWait(in: arguments)
            var command = try KVCtl.parseAsRoot(arguments)
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
            return ExitStatus.success
        } catch let failure as CommandFailure {
            if !failure.text.isEmpty { Output.printError(lines: failure.lines, as: .error) }
            return failure.status
        } catch let error as FileError {
            Output.printError(lines: [error.description], as: .error)
            return ExitStatus.failure
        } catch let error as KVClientError {
            Output.printError(lines: [error.description], as: .error)
            return ExitStatus.of(error)
        } catch {
            return report(error, parsing: arguments)
        }
    }

    /// Prints what the argument parser threw: requested help, or a usage error.
    private static func report(_ error: any Error, parsing arguments: [String]) -> Int32 {
        let text = KVCtl.fullMessage(for: error)
        switch KVCtl.exitCode(for: error) {
        case .success:
            if let failure = UsageHints.mistakenHelp(in: arguments) {
                Output.printError(lines: failure.lines, as: .error)
                return failure.status
            }
            let output: String =
                CompletionScript.addingNames(to: text)
                ?? (arguments.contains("-h") ? HelpLayout.brief(text) : HelpLayout.full(text))
            Output.write(output + "\n")
            return ExitStatus.success
        case .validationFailure:
            let failure: CommandFailure = .usage(error, of: KVCtl.self, arguments: arguments)
            Output.printError(lines: UsageHints.lines(of: failure, arguments), as: .error)
            return failure.status
        case let code:
            if !text.isEmpty { Output.printError(lines: [KVCtl.message(for: error)], as: .error) }
            return code.rawValue
        }
    }
}
