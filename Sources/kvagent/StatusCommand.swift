import ArgumentParser
import MartletAgentCore
import MartletClientCommand
import MartletHTTP1Client
import MartletProbing
import NIOCore
import NIOPosix

/// `kvagent status`, which queries the local agent over HTTP.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the local agent's services, health checks and rendered files.",
        discussion: """
            Exits with 1 while the store is unreachable, a definition is invalid, a port is busy, or a \
            file is missing, outdated or not loaded. An update in progress and a service's failing \
            check do not count.
            """)

    private static let maxBytes = 64 << 20
    private static let timeout: Duration = .seconds(5)

    @Option(help: ArgumentHelp("HTTP address of the agent.", valueName: "host:port"))
    var http = AgentAddress.defaultHTTP

    @Flag(help: "Print the JSON that GET /status returns.")
    var json = false

    func run() async throws {
        guard let address = try AgentAddress.parse(http) else { return }
        let response: HTTP1Response
        do {
            response = try await HTTP1Request.get(
                json ? "/status" : "/status?text", host: address.host, port: address.port,
                maxResponseBytes: Self.maxBytes, timeout: TimeAmount(Self.timeout),
                on: MultiThreadedEventLoopGroup.singleton)
        } catch {
            let cause: String = ProbeFailure.text(error, Self.timeout)
            throw CommandFailure(
                "cannot reach an agent at \(http): \(cause); start it, or pass --http HOST:PORT")
        }
        guard response.head.status == .ok else {
            throw CommandFailure(
                "\(http) responded with status \(response.head.status.code) instead of an agent's "
                    + "status; check the address in --http")
        }
        guard response.isComplete else {
            throw CommandFailure("the response of the agent at \(http) is incomplete; try again")
        }
        let text = String(decoding: response.body, as: UTF8.self)
        // Whatever answers on that port must not control the terminal.
        let lines: [String] = json ? [text] : TerminalLines.split(text).map(TerminalLines.escaped)
        print(lines.joined(separator: "\n"), terminator: "")
        if response.head.headers[AgentStatus.problemsHeader].contains(where: { $0 != "0" }) {
            throw ExitCode.failure
        }
    }
}
