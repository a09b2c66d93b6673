import KVDiscovery
import MartletProbing
import NIOCore

/// Opens a connection, and closes it again.
enum TCPProbe {
    static func run(
        host: String, port: Int, _ security: CheckDefinition.TLSSettings?, timeout: Duration,
        on eventLoops: any EventLoopGroup
    ) async -> CheckResult {
        do {
            try await ConnectionProbe.withConnection(
                host, port, security, timeout, on: eventLoops
            ) { _ in
            } use: { _ in
            }
            return CheckResult(.passing, "connected to \(host) on port \(port)")
        } catch {
            return CheckResult(.critical, ProbeFailure.text(error, timeout))
        }
    }
}
