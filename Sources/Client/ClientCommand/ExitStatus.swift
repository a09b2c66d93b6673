import KVClient

/// The exit codes of all commands.
package enum ExitStatus {
    package static let success: Int32 = 0
    package static let failure: Int32 = 1
    package static let usage: Int32 = 2
    package static let outcomeUnknown: Int32 = 3
    /// The time that `--timeout` allows for waiting is over.
    package static let timedOut: Int32 = 4

    package static func of(_ error: KVClientError) -> Int32 {
        switch error.kind {
        case .outcomeUnknown: outcomeUnknown
        case .invalidEndpoint: usage
        case .unreachable, .timedOut, .refused, .invalidAnswer, .cancelled: failure
        }
    }
}

/// An error that ends the program with a message on stderr and an exit code.
package struct CommandFailure: Error, Equatable {
    /// Each is printed as one line: a newline within it is escaped.
    package let lines: [String]
    package let status: Int32

    package var text: String { lines.joined(separator: "\n") }

    package init(_ text: String, status: Int32 = ExitStatus.failure) {
        self.init(lines: [text], status: status)
    }

    package init(lines: [String], status: Int32 = ExitStatus.failure) {
        self.lines = lines
        self.status = status
    }

    /// An invalid use of the command that the argument parser cannot detect.
    package static func usage(_ text: String) -> CommandFailure {
        CommandFailure(text, status: ExitStatus.usage)
    }

    /// A write with an unknown outcome, and the command that reveals the outcome.
    package static func outcomeUnknown(_ error: KVClientError, check: String) -> CommandFailure {
        CommandFailure(
            lines: ["outcome unknown, check with: \(check)", "  \(error)"],
            status: ExitStatus.outcomeUnknown)
    }
}
