import MartletClientCommand
import MartletSettings

/// A value on the command line.
enum ValueInput {
    /// The content of `--file`, or else the argument, where "-" is stdin; nil without either.
    static func read(_ argument: String?, file: String?) throws(CommandFailure) -> [UInt8]? {
        if let file { return try FileIO.read(file) }
        guard let argument else { return nil }
        return argument == "-" ? try FileIO.readStandardInput() : argument.rawBytes
    }
}
