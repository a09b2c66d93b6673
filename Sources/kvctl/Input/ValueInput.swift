import Glibc
import KVClient
import MartletClientCommand
import MartletSettings

/// A value on the command line.
enum ValueInput {
    /// The content of `--file`, or else the argument, where "-" is the input; nil without either.
    static func read(_ argument: String?, file: String?, input: Int32 = STDIN_FILENO)
        throws(CommandFailure) -> [UInt8]?
    {
        if let file { return try checked(FileIO.read(file), from: file) }
        guard argument == "-" else { return argument?.rawBytes }
        if Output.isTerminal(input) {
            Output.note("kvctl: type the value; press Ctrl-D on an empty line to finish")
        }
        return try checked(FileIO.readAll(input, name: "stdin"), from: "stdin")
    }

    /// A failed command or an unset variable leaves nothing, or a line end. That must not erase a value.
    static func checked(_ content: [UInt8], from source: String) throws(CommandFailure) -> [UInt8] {
        guard content[...].withoutLineEnd.isEmpty else { return content }
        throw .usage(
            "the value is missing, because \(source) is empty; check for a failed command or an "
                + "unset variable. For an empty value, give \"\" after the key")
    }
}
