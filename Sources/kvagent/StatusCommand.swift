import ArgumentParser
import AsyncHTTPClient
import ClientCommand
import Glibc
import NIOCore

/// `kvagent status`, which queries the local agent over HTTP.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the local agent's services, health checks and rendered files.")

    private static let maxBytes = 64 << 20

    @Option(help: ArgumentHelp("HTTP address of the agent.", valueName: "host:port"))
    var http = AgentAddress.defaultHTTP

    @Flag(help: "Print the JSON that GET /status returns.")
    var json = false

    func run() async throws {
        guard let address = try AgentAddress.parse(http) else { return }
        let host = address.host.contains(":") ? "[\(address.host)]" : address.host
        let request = HTTPClientRequest(
            url: "http://\(host):\(address.port)/status\(json ? "" : "?text")")
        let bytes: [UInt8]
        do {
            let response = try await HTTPClient.shared.execute(request, timeout: .seconds(5))
            bytes = Array(try await response.body.collect(upTo: Self.maxBytes).readableBytesView)
        } catch {
            let cause: String =
                (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
            throw CommandFailure(
                "cannot reach an agent at \(http): \(cause); start it, or pass --http HOST:PORT")
        }
        let text = String(decoding: bytes, as: UTF8.self)
        // Agents of earlier releases escape only part of their output.
        let lines: [String] = json ? [text] : TerminalLines.split(text).map(TerminalLines.escaped)
        print(lines.joined(separator: "\n"), terminator: "")
    }
}
