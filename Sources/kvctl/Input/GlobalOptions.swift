import ArgumentParser
import ClientCommand
import JSONCoding
import KVClient

/// The flags that every command takes.
struct GlobalOptions: ParsableArguments {
    private enum FormatName: String, ExpressibleByArgument, CaseIterable {
        case simple, table, json, fields
    }

    @OptionGroup var connection: ConnectionOptions

    @Option(
        name: [.customShort("w"), .customLong("write-out")],
        help: ArgumentHelp("Output format.", valueName: "write-out"))
    private var format: FormatName = .simple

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

    var writeOut: OutputFormat { OutputFormat(rawValue: format.rawValue) ?? .simple }

    var printer: Printer {
        Printer(format: writeOut, isHex: hex, showsFields: format == .fields)
    }

    /// Prints a result that appears on stdout only with `-w json`.
    func writeIfJSON(_ members: [(String, JSON)]) {
        if writeOut == .json { Output.write(printer.jsonLine(.object(members))) }
    }
}

/// The formats that every command has.
enum OutputFormat: String {
    case simple
    case table
    case json
}
