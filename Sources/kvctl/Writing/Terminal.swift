import Glibc
import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings

/// All that a command which writes exchanges with its user.
protocol CommandConsole: ChangeConsole {
    /// The descriptor from which values and transactions are read.
    var input: Int32 { get }
    /// Prints a result.
    func write(_ output: [UInt8])
    /// Lets the user change a file.
    func edit(_ file: String) async throws
}

/// kvctl's own streams.
struct Terminal: CommandConsole {
    let globals: GlobalOptions

    var input: Int32 { STDIN_FILENO }

    /// A job in the background would be stopped by its read. Not every terminal controls jobs.
    var canAsk: Bool {
        Output.isTerminal(STDIN_FILENO) && Output.isTerminal(STDERR_FILENO)
            && [getpgrp(), -1].contains(tcgetpgrp(STDIN_FILENO))
    }

    /// The end of the input is a no.
    func ask(_ question: String, byDefault: Bool) throws -> Bool {
        Output.hint("\(question) [\(byDefault ? "Y/n" : "y/N")] ")
        var lines = InputLines()
        guard let line = try lines.next() else { return false }
        return line.isEmpty
            ? byDefault : ["y", "yes"].contains(String(rawBytes: line).lowercased())
    }

    func write(_ output: [UInt8]) { Output.write(output) }

    func note(_ text: String) { Output.note("kvctl: \(text)") }

    func progress(_ text: String?) {
        var line = ProgressLine()
        if let text { line.show(text) } else { line.finish() }
    }

    func suggestion(_ command: String) -> String { globals.connection.suggestion(command) }

    func describe(_ note: Etcd.ChangeNote) -> String { globals.printer.note(note) }

    func edit(_ file: String) async throws {
        let chosen: [String] = ["VISUAL", "EDITOR"].compactMap(EnvironmentDefaults.environment)
        let editor: String = chosen.first { !$0.isEmpty } ?? "vi"
        let child = try ChildProcess.start(["/bin/sh", "-c", "\(editor) \"$1\"", "sh", file])
        let status: Int32 = await child.wait()
        guard status == 0 else {
            throw CommandFailure("\(editor) exited with code \(status), so nothing was saved")
        }
    }
}

extension ChangeSession {
    init(_ client: KVClient, _ globals: GlobalOptions) {
        self.init(
            client, Terminal(globals: globals),
            retryPause: globals.connection.commandTimeout.duration / 10
        ) { try await client.readableState(under: $0).pairs }
    }
}
