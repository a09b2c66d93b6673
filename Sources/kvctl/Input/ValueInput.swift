import Glibc
import MartletClientCommand
import MartletSettings

/// A value on the command line.
enum ValueInput {
    /// The content of `--file`, or else the argument, where "-" is stdin; nil without either.
    static func read(_ argument: String?, file: String?) throws(CommandFailure) -> [UInt8]? {
        if let file {
            var status = stat()
            let content = try FileIO.read(file)
            let isFile =
                FileIO.withPath(file.rawBytes) { stat($0, &status) } == 0
                && status.st_mode & S_IFMT == S_IFREG
            return isFile ? content : try checked(content, from: file)
        }
        guard let argument else { return nil }
        return argument == "-" ? try standardInput() : argument.rawBytes
    }

    static func standardInput() throws(CommandFailure) -> [UInt8] {
        if Output.isTerminal(STDIN_FILENO) {
            Output.note("kvctl: type the value; press Ctrl-D on an empty line to finish")
        }
        return try checked(FileIO.readStandardInput(), from: "stdin")
    }

    /// A stream is also empty if the command that writes it has failed, which must not erase a value.
    private static func checked(_ content: [UInt8], from stream: String) throws(CommandFailure)
        -> [UInt8]
    {
        guard content.isEmpty else { return content }
        throw .usage(
            "the value is missing, because \(stream) is empty; check for a failed command or an "
                + "unset variable. For an empty value, give \"\" after the key")
    }
}
