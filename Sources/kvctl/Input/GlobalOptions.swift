import ArgumentParser
import KVClient
import MartletClientCommand
import MartletJSONCoding
import Synchronization

/// The flags that every command takes.
struct GlobalOptions: ParsableArguments {
    private enum FormatName: String, ExpressibleByArgument, CaseIterable {
        case simple, table, json, fields
    }

    private struct OutputOptions: ParsableArguments {
        @Option(
            name: [.customShort("w"), .customLong("write-out")],
            help: ArgumentHelp("Output format.", valueName: "write-out"))
        var format: FormatName = .simple

        @Flag(help: "Print keys and values in hexadecimal.")
        var hex: Bool = false
    }

    /// The headings of these flags in the help.
    static let titles: [String] = ["Output options", "Connection options"]

    @OptionGroup(title: titles[0]) private var output: OutputOptions
    @OptionGroup(title: titles[1]) var connection: ConnectionOptions

    var hex: Bool { output.hex }

    /// Creates a client for the configured endpoints, or for a subset of them.
    ///
    /// - Parameter reason: marks the client's writes as manual changes.
    func makeClient(
        endpoints: [Endpoint]? = nil, reason: ReasonOption? = nil
    ) throws(KVClientError) -> KVClient {
        let loaded: EnvironmentDefaults = try connection.loadDefaults()
        let client: KVClient = try connection.makeClient(
            endpoints: endpoints, loaded: loaded, program: "kvctl", reason: reason?.text,
            author: ProcessIdentity.author
        ) {
            Output.printError($0)
        }
        if ChildProcess.clusterVariables.withLock({ $0 == nil }) {
            let variables: [String: String?] = try connection.inheritedVariables(loaded)
            ChildProcess.clusterVariables.withLock { $0 = variables }
        }
        return client
    }

    var writeOut: OutputFormat { OutputFormat(rawValue: output.format.rawValue) ?? .simple }

    var printer: Printer {
        Printer(format: writeOut, isHex: hex, showsFields: output.format == .fields)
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
