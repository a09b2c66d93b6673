import ArgumentParser
import ClientCommand
import JSONCoding
import KVClient

/// The flags that every command takes.
struct GlobalOptions: ParsableArguments {
    @OptionGroup var connection: ConnectionOptions

    @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format.")
    var writeOut = OutputFormat.simple

    @Flag(help: "Print keys and values in hexadecimal.")
    var hex = false

    /// Creates a client for the configured endpoints, or for a subset of them.
    ///
    /// - Parameter reason: marks the client's writes as manual changes.
    func makeClient(
        endpoints: [Endpoint]? = nil, reason: ReasonOption? = nil
    ) throws(KVClientError) -> KVClient {
        try connection.makeClient(endpoints: endpoints, program: "kvctl", reason: reason?.text) {
            Output.printError($0)
        }
    }

    var printer: Printer {
        Printer(format: writeOut, isHex: hex)
    }

    /// Prints a result that appears on stdout only with `-w json`.
    func writeIfJSON(_ members: [(String, JSON)]) {
        if writeOut == .json { Output.write(printer.jsonLine(.object(members))) }
    }
}

/// The values of `--write-out`.
enum OutputFormat: String, ExpressibleByArgument, CaseIterable {
    case simple
    case table
    case json
}
