import KVDiscovery
import MartletProbing
import NIOCore

/// Sends an HTTP/2 PING (RFC 9113, section 6.7) and waits for its acknowledgement.
enum H2PingProbe {
    private static let payload: [UInt8] = Array("kvagent!".utf8)
    /// A server sends only a few small frames before the acknowledgement.
    private static let maxResponseBytes: Int = 1 << 16
    private static let emptySettings: [UInt8] = [0, 0, 0, 4, 0, 0, 0, 0, 0]

    private static func ping(isAck: Bool) -> [UInt8] {
        [0, 0, UInt8(payload.count), 6, isAck ? 1 : 0, 0, 0, 0, 0] + payload
    }

    static func run(
        host: String, port: Int, _ security: CheckDefinition.TLSSettings?, timeout: Duration,
        on eventLoops: any EventLoopGroup
    ) async -> CheckResult {
        do {
            let isAcknowledged = try await ConnectionProbe.withConnection(
                host, port, security, timeout, on: eventLoops, protocols: ["h2"]
            ) { channel in
                try ProbeConnection(channel) { (buffer: ByteBuffer) in buffer }
            } use: { connection in
                let preface = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
                try await connection.channel.writeAndFlush(
                    ByteBuffer(bytes: preface + emptySettings + ping(isAck: false)))
                var received: [UInt8] = []
                for try await buffer in connection.reads {
                    received += buffer.readableBytesView
                    if received.contains(ping(isAck: true)) { return true }
                    if received.count > maxResponseBytes { break }
                }
                return false
            }
            return isAcknowledged
                ? CheckResult(.passing, "the HTTP/2 ping was acknowledged")
                : CheckResult(.critical, "the server did not acknowledge the HTTP/2 ping")
        } catch {
            return CheckResult(.critical, ProbeFailure.text(error, timeout))
        }
    }
}
