import Glibc
import MartletClientCommand
import MartletSettings

/// A question to the user at the terminal.
enum Question {
    /// Whether somebody can both see and answer it.
    static var isPossible: Bool {
        Output.isTerminal(STDIN_FILENO) && Output.isTerminal(STDERR_FILENO)
    }

    /// Returns whether the answer is yes. The end of the input is a no.
    static func ask(_ text: String, byDefault: Bool) throws(CommandFailure) -> Bool {
        Output.hint("\(text) [\(byDefault ? "Y/n" : "y/N")] ")
        var lines = InputLines()
        guard let line = try lines.next() else { return false }
        return line.isEmpty
            ? byDefault : ["y", "yes"].contains(String(rawBytes: line).lowercased())
    }
}
