// kvctl: Martlet's command-line client, for operators and scripts.
//
// It is compatible with etcdctl's commands, flags and output, and adds commands such as `ls`,
// `tree`, `edit`, `import`, `export`, `history` and `doctor`.
//
// Guarantees. Data goes to stdout and everything else to stderr. The exit codes are listed in the
// help. If the outcome of a write is unknown, kvctl reports that and exits with 3. Only an import
// sends a write again, after a read has shown that it is missing.
// Values are bytes and are printed unchanged, except with `--hex` or in a table.
//
// Each directory holds one family of commands. `Input/` parses arguments and `Output/` formats
// responses. This module does not import the full Foundation, because scripts start kvctl often.

import ArgumentParser
import CMartletGuard
import Glibc
import KVClient
import MartletChanges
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
        do {
            var command: any ParsableCommand = try parse(arguments)
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
            return ExitStatus.success
        } catch {
            let failure: CommandFailure = failure(for: error, of: arguments)
            if failure.status == ExitStatus.success {
                printHelp(KVCtl.fullMessage(for: error), isBrief: arguments.contains("-h"))
            } else if !failure.text.isEmpty {
                Output.printError(lines: failure.lines, as: .error)
            }
            return failure.status
        }
    }

    static func parse(_ typed: [String]) throws -> any ParsableCommand {
        let arguments: [String] = ArgumentRewriting.rewrite(typed)
        try UsageHints.checkWait(in: arguments)
        try UsageHints.checkLockName(in: arguments)
        return try KVCtl.parseAsRoot(arguments)
    }

    /// The message and the exit code of an error. The parser also throws for a request of the help.
    static func failure(for error: any Error, of typed: [String]) -> CommandFailure {
        switch error {
        case let failure as CommandFailure: return failure
        case let error as ChangeError: return CommandFailure(error)
        case let incomplete as IncompleteChange: return CommandFailure(incomplete.cause)
        case let error as FileError: return CommandFailure(error.description)
        case let error as KVClientError:
            return CommandFailure(error.description, status: ExitStatus.of(error))
        default: break
        }
        let arguments: [String] = ArgumentRewriting.rewrite(typed)
        switch KVCtl.exitCode(for: error) {
        case .success:
            return UsageHints.mistakenHelp(in: arguments)
                ?? CommandFailure("", status: ExitStatus.success)
        case .validationFailure:
            let failure: CommandFailure = .usage(
                error, of: KVCtl.self, arguments: arguments,
                concealing: UsageHints.mayHaveSecret(arguments) ? typed : nil)
            return CommandFailure(
                lines: UsageHints.lines(of: failure, arguments), status: failure.status)
        case let code: return CommandFailure(KVCtl.message(for: error), status: code.rawValue)
        }
    }

    private static func printHelp(_ text: String, isBrief: Bool) {
        let output: String =
            CompletionScript.addingNames(to: text)
            ?? (isBrief ? HelpLayout.brief(text) : HelpLayout.full(text))
        Output.write(output + "\n")
    }
}
