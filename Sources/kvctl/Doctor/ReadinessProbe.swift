import HTTP1Client
import KVClient
import NIOCore

/// Requests `/readyz` from a client port that failed a gRPC handshake. A member serves that path
/// while it is starting or waiting for its peers.
enum ReadinessProbe {
    enum Outcome: Equatable {
        case noConnection
        case silent
        /// The port responds or closes the connection, but gives no reason.
        case open
        case starting(reason: String)
    }

    private static let marker: String = "[-]startup failed: "
    private static let maxBytes: Int = 16 << 10

    /// The request is in plain text. A TLS port rejects it, which also shows that the process runs.
    static func run(_ endpoint: Endpoint, limit: TimeAmount, on eventLoops: any EventLoopGroup)
        async -> Outcome
    {
        do {
            let response: HTTP1Response = try await HTTP1Request.get(
                "/readyz", host: endpoint.host, port: endpoint.port, maxResponseBytes: maxBytes,
                timeout: limit, on: eventLoops)
            let lines = response.body.split(separator: UInt8(ascii: "\n"))
            guard let line = lines.first(where: { $0.starts(with: marker.utf8) }) else {
                return .open
            }
            return .starting(
                reason: String(decoding: line.dropFirst(marker.utf8.count), as: UTF8.self))
        } catch HTTP1Failure.noConnection {
            return .noConnection
        } catch HTTP1Failure.timedOut {
            return .silent
        } catch {
            return .open
        }
    }
}
