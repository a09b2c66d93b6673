import KVDiscovery
import MartletProbing
import NIOCore

/// Runs the probe of a health check once.
package struct CheckRunner: Sendable {
    /// Lets a probe that times out by itself report its own, more detailed reason.
    private static let grace = Duration.milliseconds(100)

    private let eventLoops: any EventLoopGroup

    /// Creates a runner whose connections use these event loops.
    package init(on eventLoops: any EventLoopGroup) {
        self.eventLoops = eventLoops
    }

    /// Runs a check and returns within its timeout.
    package func run(_ check: CheckDefinition) async -> CheckResult {
        if let result = await withTimeout(check.timeout + Self.grace, { await probe(check) }) {
            return result
        }
        guard case .command = check.probe else {
            return CheckResult(.critical, ProbeFailure.noResponse(check.timeout))
        }
        let outcome = Command.Outcome(termination: .timedOut, output: "")
        return CheckResult(.critical, outcome.description, bypassesThreshold: true)
    }

    private func probe(_ check: CheckDefinition) async -> CheckResult {
        switch check.probe {
        case .http(let request, let security):
            await HTTPProbe.run(request, security, timeout: check.timeout, on: eventLoops)
        case .tcp(let host, let port, let security):
            await TCPProbe.run(
                host: host, port: port, security, timeout: check.timeout, on: eventLoops)
        case .grpc(let host, let port, let service, let security):
            await GRPCProbe.run(
                host: host, port: port, service: service, security, timeout: check.timeout,
                on: eventLoops)
        case .udp(let host, let port):
            await UDPProbe.run(host: host, port: port, timeout: check.timeout, on: eventLoops)
        case .h2ping(let host, let port, let security):
            await H2PingProbe.run(
                host: host, port: port, security, timeout: check.timeout, on: eventLoops)
        case .unusable(let reason): CheckResult(.critical, reason, bypassesThreshold: true)
        case .command(let words): await command(words, timeout: check.timeout)
        // A TTL check is run only when its TTL has expired.
        case .report: .expired
        }
    }

    private func command(_ words: [String], timeout: Duration) async -> CheckResult {
        let outcome = await Command.run(words, timeout: timeout)
        switch outcome.termination {
        case .exited(0): return CheckResult(.passing, outcome.output)
        case .exited(1): return CheckResult(.warning, outcome.description)
        case .timedOut: return CheckResult(.critical, outcome.description, bypassesThreshold: true)
        case .exited, .killed, .notStarted: return CheckResult(.critical, outcome.description)
        }
    }
}
