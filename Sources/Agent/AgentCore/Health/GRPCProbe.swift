import EtcdWire
import KVDiscovery
import MartletHTTP2
import MartletIPAddresses
import MartletProbing
import NIOCore

/// Queries the standard gRPC health service.
enum GRPCProbe {
    /// The names of the `ServingStatus` values.
    private static let states = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"]

    static func run(
        host: String, port: Int, service: String, _ security: CheckDefinition.TLSSettings?,
        timeout: Duration, on eventLoops: any EventLoopGroup
    ) async -> CheckResult {
        let limit = TimeAmount(timeout)
        let authority = Authority.text(host: host, port: port)
        let configuration = GRPCClientConfiguration(
            authority: authority, isSecure: security != nil, userAgent: "kvagent")
        do {
            let response = try await ConnectionProbe.withConnection(
                host, port, security, timeout, on: eventLoops, protocols: ["h2"]
            ) { channel in
                try GRPCClientConnection.add(to: channel, configuration: configuration)
            } use: { connection in
                var message: [UInt8] = []
                WireWriter.appendString(1, service, to: &message)
                return try await connection.unary(
                    GRPCRequest(
                        path: RPCMethod.healthCheck.path, timeoutNanoseconds: limit.nanoseconds),
                    message)
            }
            let state = try state(response)
            return CheckResult(state == "SERVING" ? .passing : .critical, state)
        } catch let error as GRPCCallError {
            let text = error.status.message
            return CheckResult(.critical, text.isEmpty ? "status \(error.status.code)" : text)
        } catch {
            return CheckResult(.critical, ProbeFailure.text(error, timeout))
        }
    }

    private static func state(_ response: [UInt8]) throws -> String {
        var reader = WireReader(response[...])
        var state = 0
        while let tag = try reader.nextTag() {
            if tag.fieldNumber == 1 {
                state = Int(try reader.readEnum(tag))
            } else {
                try reader.skip(tag)
            }
        }
        return states.indices.contains(state) ? states[state] : "UNKNOWN (\(state))"
    }
}
